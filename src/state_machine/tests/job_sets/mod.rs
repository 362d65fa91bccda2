//! Tests of job sets, revisions, overrides and targets, and the helpers that they share.

mod access;
mod applying;
mod corrections;
mod during_a_run;
mod edited_steps;
mod later_edits;
mod overrides;
mod pruning;
mod resubmissions;
mod revisions;
mod run_reports;
mod schedule_sets;
mod secret_kinds;
mod targets;
mod task_holders;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, CronSchedule, DstRule, JobId, JobPatch, JobSet, JobSpec, Kind, Millis, NodeGroup, Outcome,
    RepeatSchedule, Schedule, SecretParams, TaskId, Timestamp,
};

use crate::fixture::Fixture;
use crate::rules::job_set::StoredJob;
use crate::schema::command::{Complete, Completion, RequestKey, Submit};
use crate::schema::job_set::{AppliedJob, ApplyJobs, ApplyOutcome, JobDefinition, PruneJobs};
use crate::schema::reply::{Push, SubmitReply};
use crate::schema::row::JobRow;
use crate::schema::target::{TargetFormat, TargetRoute, TargetRow, WriteOnly};
use crate::{Command, Key, ReadRows, Reply};

const START_MS: u64 = 1_000_000;
const MINUTE_MS: u64 = 60_000;
const YEAR_MS: u64 = 365 * 24 * 60 * MINUTE_MS;

impl Fixture {
    /// Runs a command that must write nothing.
    fn run_without_writes(&mut self, command: Command) -> Reply {
        let digest = self.machine.digest();
        let reply = self.run(command);
        assert_eq!(self.machine.digest(), digest, "the command with the reply {reply:?} wrote a row");
        reply
    }

    fn apply_job(&mut self, spec: &JobSpec) -> AppliedJob {
        only_result(self.run(apply(&[spec])))
    }

    fn apply_without_writes(&mut self, spec: &JobSpec) -> ApplyOutcome {
        only_result(self.run_without_writes(apply(&[spec]))).outcome
    }

    fn create(&mut self, spec: &JobSpec) -> JobId {
        let result = self.apply_job(spec);
        assert_eq!(result.outcome, ApplyOutcome::Created);
        result.job.unwrap()
    }

    fn submit_new(&mut self, spec: &JobSpec) -> JobId {
        let reply = self.run(submit(spec));
        let Reply::Submitted(results) = &reply else { panic!("{reply:?}") };
        let [SubmitReply::Accepted(job)] = results[..] else { panic!("{reply:?}") };
        job
    }

    fn prune(&mut self) {
        assert_eq!(self.run(prune("files")), Reply::Pruned(vec![true]));
    }

    fn move_away(&mut self, job: JobId) {
        self.update(job, JobPatch { node_group: Some(group("stock")), ..JobPatch::default() });
    }

    /// Ends an execution. A retry is due after one second.
    fn end_execution(&mut self, push: &Push, action: Action) {
        let retry_after = Some(Millis::from_secs(1));
        let outcome = Outcome { action, result: Bytes::new(), error: String::new(), retry_after };
        let results = vec![Completion {
            execution: push.execution,
            run: push.run,
            outcome,
            resent: false,
            extension: Default::default(),
        }];
        self.run(Command::Complete(Complete { results }));
    }

    fn succeed(&mut self) -> Push {
        let push = self.only_push();
        self.end_execution(&push, Action::ExecuteSuccess);
        push
    }

    /// Lets retention remove a job that has ended.
    fn purge(&mut self, job: JobId) {
        self.advance_ms(YEAR_MS);
        self.run(Command::Expire);
        self.run(Command::Expire);
        assert_eq!(self.machine.tables().job(job).unwrap(), None);
    }

    fn job(&self, job: JobId) -> Arc<JobRow> {
        self.machine.tables().job(job).unwrap().unwrap()
    }

    fn is_active(&self, job: JobId) -> bool {
        StoredJob::read(self.machine.tables(), job).unwrap().is_some_and(|job| job.is_active())
    }

    fn members(&self) -> usize {
        self.rows().iter().filter(|(key, _)| matches!(key, Key::SetMember(..))).count()
    }
}

fn group(name: &str) -> NodeGroup {
    NodeGroup::new(name).unwrap()
}

fn set(name: &str) -> JobSet {
    JobSet::new(name).unwrap()
}

fn real_time() -> JobSpec {
    let mut spec = JobSpec::new(group("trade"), TaskId::new("t").unwrap(), Kind::new("own").unwrap());
    spec.retry.retries_max = 1;
    spec
}

fn trigger_at(at_ms: u64) -> JobSpec {
    JobSpec { schedule: Schedule::TriggerTime(Timestamp::from_millis(at_ms)), ..real_time() }
}

fn every_minute() -> JobSpec {
    let repeat = RepeatSchedule { interval: Millis::new(MINUTE_MS), count: None, first: None };
    JobSpec { schedule: Schedule::Repeat(repeat), ..real_time() }
}

fn cron() -> JobSpec {
    let cron = CronSchedule { expression: "@daily".into(), time_zone: "UTC".into(), dst: DstRule::Auto };
    JobSpec { schedule: Schedule::Cron(cron), ..real_time() }
}

fn with_priority(spec: &JobSpec, priority: i32) -> JobSpec {
    JobSpec { priority, ..spec.clone() }
}

fn with_secret(spec: &JobSpec, value: &str) -> JobSpec {
    let secret_params = SecretParams::new(BTreeMap::from([("key".to_owned(), value.to_owned())]));
    JobSpec { secret_params, ..spec.clone() }
}

fn described(spec: &JobSpec) -> JobSpec {
    let mut spec = spec.clone();
    spec.extension.description = "Sends the report".into();
    spec
}

fn definitions(specs: &[&JobSpec]) -> ApplyJobs {
    let definition = |spec: &&JobSpec| JobDefinition::new(Arc::new(JobSpec::clone(spec)), Vec::new());
    let jobs = specs.iter().map(definition).collect();
    ApplyJobs {
        request: RequestKey::None,
        set: set("files"),
        take_over: false,
        reason: "abc123".into(),
        jobs,
    }
}

fn apply(specs: &[&JobSpec]) -> Command {
    Command::ApplyJobs(definitions(specs))
}

/// Applies a definition that names the secret param `key` without a value.
fn apply_keeping_secret(spec: &JobSpec) -> Command {
    let mut command = definitions(&[spec]);
    command.jobs[0].stored_secrets.push("key".into());
    Command::ApplyJobs(command)
}

fn prune(name: &str) -> Command {
    let tasks = vec![(group("trade"), TaskId::new("t").unwrap())];
    Command::PruneJobs(PruneJobs {
        request: RequestKey::None,
        set: set(name),
        reason: "abc123".into(),
        tasks,
    })
}

fn submit(spec: &JobSpec) -> Command {
    Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec.clone())]))
}

fn priority(priority: i32) -> JobPatch {
    JobPatch { priority: Some(priority), ..JobPatch::default() }
}

fn results(reply: Reply) -> Vec<AppliedJob> {
    let Reply::Applied(results) = reply else { panic!("{reply:?}") };
    results
}

fn only_result(reply: Reply) -> AppliedJob {
    let mut results = results(reply);
    assert_eq!(results.len(), 1);
    results.remove(0)
}

pub(super) fn webhook() -> Box<TargetRow> {
    Box::new(TargetRow {
        format: TargetFormat::Webhook,
        url: WriteOnly::new("https://example.com/hook".into()),
        secret: WriteOnly::default(),
        recipients: Vec::new(),
        route: TargetRoute::default(),
    })
}
