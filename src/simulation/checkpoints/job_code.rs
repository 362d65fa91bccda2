//! The user code of jobs with checkpoints. It makes one call at a time and resends it until it has a reply, as the SDKs
//! do. Copies of its calls can arrive much later, and it reports an arbitrary result after it was told to park.

use std::collections::VecDeque;

use bytes::Bytes;
use raftsman_domain::checkpoint::limits::WAIT_MAX;
use raftsman_domain::{ExecutionId, Millis, RunId};
use raftsman_state_machine::schema::checkpoint::{
    CheckpointKind, CheckpointOperation, WaitState, WriteCheckpoint,
};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::{Command, Reply};

use super::SIGNALS;
use crate::history::CheckFailure;
use crate::rng::Rng;
use crate::tracker::Ms;
use crate::workload::{Environment, JobEvent};

const CURSOR: &str = "cursor";

/// An execution between two of its calls.
#[derive(Debug)]
pub(crate) struct RunningJob {
    tracker: usize,
    start: u64,
    run: RunId,
    execution: ExecutionId,
    /// The remaining calls, each with the name of its checkpoint.
    calls: VecDeque<(String, CheckpointOperation)>,
    /// Whether the last call is the at-most-once mark.
    sets_mark: bool,
}

impl dyn Environment + '_ {
    pub(crate) fn begin_job_code(&mut self, tracker: usize, push: &Push) -> Result<(), CheckFailure> {
        let Push { run, execution, .. } = *push;
        let mut calls = calls_of(push);
        if push.spec.extension.at_most_once {
            self.workload().checkpoint_checker.protected_work_began(run)?;
            calls.retain(|(_, call)| {
                matches!(call, CheckpointOperation::Result(_) | CheckpointOperation::Cursor { .. })
            });
        } else if self.rng().percent(10) {
            let snooze = CheckpointOperation::Snooze(Millis::new(self.rng().between(0, 500)));
            calls.insert(self.rng().below(calls.len()), (String::new(), snooze));
        }
        // An SDK never repeats a finished call, but the cluster must return the stored value if one does.
        calls.retain(|(name, _)| {
            let stored = self.workload().checkpoint_checker.checkpoint(run, name).filter(|_| name != CURSOR);
            stored.is_none_or(|row| row.wait_state() == Some(WaitState::Pending)) || self.rng().percent(15)
        });
        let sets_mark = matches!(calls.back(), Some((_, CheckpointOperation::AtMostOnce)));
        let start = self.tracker(tracker).start;
        self.continue_job_code(RunningJob { tracker, start, run, execution, calls, sets_mark })
    }

    pub(crate) fn continue_job_code(&mut self, mut job: RunningJob) -> Result<(), CheckFailure> {
        let process = self.tracker(job.tracker);
        if process.start != job.start || !process.is_running(job.execution) {
            return Ok(());
        }
        let Some((name, mut operation)) = job.calls.pop_front() else {
            if job.sets_mark {
                self.workload().checkpoint_checker.protected_work_began(job.run)?;
            }
            let work = self.rng().between(2, 2_000);
            self.schedule_job_event(work, job.tracker, job.end());
            return Ok(());
        };
        match &mut operation {
            CheckpointOperation::Cursor { sequence, .. } => {
                let stored =
                    self.workload().checkpoint_checker.checkpoint(job.run, CURSOR).map(|row| &row.kind);
                if let Some(CheckpointKind::Cursor { sequence: stored }) = stored {
                    *sequence = stored + 1;
                }
            }
            // This signal races with the call, the parking or the timeout.
            CheckpointOperation::Receive { signal, timeout } if self.rng().percent(50) => {
                let around: Ms = if self.rng().percent(50) { 0 } else { timeout.get().min(2_000) };
                let delay = (around + self.rng().between(0, 40)).saturating_sub(10);
                self.signal_after(delay, job.run, signal);
            }
            _ => {}
        }
        // The late copy of a save is the most dangerous one, because it could move the cursor back.
        let copy_percent = if name == CURSOR { 50 } else { 10 };
        let command = Command::Checkpoint(WriteCheckpoint {
            execution: job.execution,
            name,
            operation,
            progress: None,
        });
        if !self.is_healing() && self.rng().percent(copy_percent) {
            let delay = self.rng().between(3, 300);
            self.schedule_call(delay, command.clone(), false);
        }
        let call = self.schedule_call(2, command, true);
        self.workload().calling_jobs.insert(call, job);
        Ok(())
    }

    pub(crate) fn handle_checkpoint_reply(&mut self, call: u64, reply: &Reply) {
        let Some(job) = self.workload().calling_jobs.remove(&call) else { return };
        let tracker = job.tracker;
        let event = match reply {
            Reply::Checkpointed(reply) if reply.park => job.end(),
            Reply::Checkpointed(_) if self.rng().percent(95) => JobEvent::Continues(job),
            _ => job.exception(),
        };
        let delay = self.rng().between(1, 60);
        self.schedule_job_event(delay, tracker, event);
    }
}

impl RunningJob {
    /// Ends the execution with a random result.
    fn end(&self) -> JobEvent {
        JobEvent::Ends { start: self.start, execution: self.execution, interrupted: false }
    }

    fn exception(&self) -> JobEvent {
        JobEvent::Ends { start: self.start, execution: self.execution, interrupted: true }
    }
}

/// All executions of a job make the same calls, but each with values of its own.
fn calls_of(push: &Push) -> VecDeque<(String, CheckpointOperation)> {
    let (mut rng, mut calls) = (Rng::new(push.run.job.as_u64()), VecDeque::new());
    for number in 0..rng.between(1, 5) {
        let (name, value) = (format!("c{number}"), Bytes::from(format!("{}/{number}", push.execution)));
        let time = Millis::new(rng.between(0, 1_500));
        calls.push_back(match rng.between(0, 9) {
            0..=1 => (name, CheckpointOperation::Result(value)),
            2..=4 => (CURSOR.to_owned(), CheckpointOperation::Cursor { value, sequence: 1 }),
            5 => (name, CheckpointOperation::Wait(time)),
            _ => {
                let timeout = if rng.percent(30) { WAIT_MAX } else { time };
                (name, CheckpointOperation::Receive { signal: (*rng.pick(&SIGNALS)).to_owned(), timeout })
            }
        });
    }
    if rng.percent(40) {
        calls.push_back((String::new(), CheckpointOperation::AtMostOnce));
    }
    calls
}
