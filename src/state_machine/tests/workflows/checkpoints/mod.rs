//! Tests of checkpoints, waits, signals and at-most-once runs. They are stored in trees, and use the helpers of workflows.

mod at_most_once;
mod concurrent_waits;
mod deploys;
mod random;
mod restores;
mod signals;
mod values;
mod waits;

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{Action, JobId, JobSpec, Millis, RepeatSchedule, RunId, Schedule, Step};

use super::name;
use crate::fixture::Fixture;
use crate::schema::checkpoint::{CheckpointOperation as Operation, CheckpointRow, Signal, WriteCheckpoint};
use crate::schema::command::{JobRef, RequestKey, Retry, RetryFrom, RetryTarget, Return};
use crate::schema::reply::Push;
use crate::tests::helpers::plain_job;
use crate::{Command, MissedPolicy, Reply, Restore};

impl Fixture {
    /// Submits the job and starts its first execution.
    fn executing(job: JobSpec) -> (Fixture, RunId, Push) {
        let mut it = Fixture::with_tracker();
        let run = it.submit(job);
        let push = it.only_push();
        (it, run, push)
    }

    fn try_write(&mut self, push: &Push, name: &str, operation: Operation) -> Reply {
        self.run(write(push, name, operation))
    }

    /// Writes a checkpoint that lets the execution continue.
    #[track_caller]
    fn write(&mut self, push: &Push, name: &str, operation: Operation) -> Arc<CheckpointRow> {
        match self.try_write(push, name, operation) {
            Reply::Checkpointed(reply) if !reply.park => reply.checkpoint.unwrap(),
            reply => panic!("{reply:?}"),
        }
    }

    #[track_caller]
    fn begin_wait(&mut self, push: &Push, name: &str, operation: Operation) {
        let reply = self.try_write(push, name, operation);
        assert!(matches!(&reply, Reply::Checkpointed(reply) if reply.park), "{reply:?}");
    }

    #[track_caller]
    fn park(&mut self, push: &Push, name: &str, operation: Operation) {
        self.begin_wait(push, name, operation);
        self.complete(push, Action::ExecuteLater);
    }

    #[track_caller]
    pub(in crate::tests) fn snooze(&mut self, push: &Push) {
        self.park(push, "pause", wait(3600));
    }

    fn signal(&mut self, run: RunId, name: &str, payload: &'static str) {
        assert_eq!(self.run(signal(run.job, Some(run.number), name, payload.into())), Reply::Signalled(run));
    }

    fn give_back(&mut self, push: &Push, started: bool) {
        self.run(Command::Return(Return { executions: vec![push.execution], started }));
    }

    fn retry_from_start(&mut self, run: RunId) -> Reply {
        let retry = Retry {
            request: RequestKey::None,
            target: RetryTarget::Run(run),
            reason: String::new(),
            from: RetryFrom::Failure,
        };
        self.run(Command::Retry(Retry { from: RetryFrom::Start, ..retry }))
    }

    fn restore_after(&mut self, seconds: u64, missed: MissedPolicy) {
        self.now = self.now + Millis::from_secs(seconds);
        let mut restore = Restore::new(self.now, missed);
        while restore.step(&mut self.machine).unwrap() {}
        self.connect("w");
    }
}

fn write(push: &Push, name: &str, operation: Operation) -> Command {
    Command::Checkpoint(WriteCheckpoint {
        execution: push.execution,
        name: name.into(),
        operation,
        progress: None,
    })
}

fn signal(job: JobId, number: Option<u64>, name: &str, payload: Bytes) -> Command {
    let (request, job) = (RequestKey::None, JobRef::Id(job));
    Command::Signal(Box::new(Signal { request, job, number, name: name.into(), payload }))
}

fn result(value: &'static str) -> Operation {
    Operation::Result(value.into())
}

fn cursor(value: u64, sequence: u64) -> Operation {
    Operation::Cursor { value: value.to_string().into(), sequence }
}

fn wait(seconds: u64) -> Operation {
    Operation::Wait(Millis::from_secs(seconds))
}

/// Waits a minute for the signal `go`.
fn receive() -> Operation {
    Operation::Receive { signal: "go".into(), timeout: Millis::from_secs(60) }
}

fn first_of<const N: usize>(waits: [(&str, Operation); N]) -> Operation {
    let waits = waits.map(|(name, operation)| (name.to_owned(), operation.into_wait().unwrap()));
    Operation::FirstOf { waits: waits.into(), keep_running: false }
}

/// A step that waits a minute for the signal `go`.
fn signal_step(text: &str) -> Step {
    Step { signal: Some("go".into()), run_timeout: Some(Millis::from_secs(60)), ..Step::new(name(text)) }
}

fn every_minute() -> JobSpec {
    let repeat = RepeatSchedule { interval: Millis::from_secs(60), count: None, first: None };
    JobSpec { schedule: Schedule::Repeat(repeat), ..plain_job("repeat") }
}

#[track_caller]
fn assert_rejected(reply: &Reply, naming: &str) {
    assert!(matches!(reply, Reply::Rejected(why) if why.to_string().contains(naming)), "{reply:?}");
}
