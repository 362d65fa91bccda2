//! `raftsman job suspend`, `resume`, `trigger` and `delete`. Each prints the exact outcome and maps it to an
//! exit code.

use super::super::GlobalOptions;
use super::super::common::connect::jobs;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{JsonObject, enum_name, job_state, time, to_json};
use super::super::common::output::{Row, Shape, column};
use super::cancel_retry::new_idempotency;
use super::target::Target;
use crate::client::JobRef;
use crate::protocol::pb;

/// The flags that these four commands share.
#[derive(Debug, clap::Args)]
struct CommonFlags {
    /// Only act if the job is at this revision; see `raftsman job get`
    #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
    expected_revision: u64,
    /// Reason to record in the job log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

/// Suspend a job until it is resumed
///
/// Running executions finish, but nothing new is dispatched. A one-time job keeps its pending
/// run; a cron or repeat job creates no runs. Submitting the job again does not resume it.
/// Exits 6 if the job has finished or was cancelled, or 3 if it does not exist.
///
/// Examples:
///   raftsman job suspend 42.0 --reason 'database migration'
///   raftsman job suspend --task-id nightly -g reports
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Suspend {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    flags: CommonFlags,
}

/// Resume a suspended job, skipping occurrences that were due while it was suspended
///
/// The outcome is ENDED if the schedule has no occurrences left. Exits 6 if the job is not
/// suspended, or 3 if it does not exist.
///
/// Example:
///   raftsman job resume --task-id nightly -g reports
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Resume {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    flags: CommonFlags,
}

/// Run a job now, even if it is suspended, without changing its schedule
///
/// A cron or repeat job gets an extra run, a finished job gets a new run, and a waiting
/// one-time job runs immediately. Exits 6 if the job's only run is already ready or executing,
/// or 3 if the job does not exist.
///
/// Example:
///   raftsman job trigger --task-id nightly -g reports
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Trigger {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    flags: CommonFlags,
}

/// Delete a job and its history, cancelling any waiting runs
///
/// Exits 6 if a run is executing (cancel the job or terminate the run first), or 3 if the job
/// does not exist.
///
/// Example:
///   raftsman job list --state succeeded -o id | xargs -rn1 raftsman job delete
#[derive(Debug, clap::Args)]
#[command(visible_alias = "rm", verbatim_doc_comment)]
pub(super) struct Delete {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    flags: CommonFlags,
}

/// A response, printed as one row.
struct OutcomeRow {
    job_id: String,
    outcome: &'static str,
    /// The name and value of the third column: a run, a state or a time.
    detail: (&'static str, String),
    json: JsonObject,
}

impl OutcomeRow {
    fn print(self, global: &GlobalOptions) -> CommandResult {
        let (name, detail) = self.detail;
        let heading = if detail.is_empty() { "" } else { name };
        let json = self.json.with("id", self.job_id.as_str()).with("outcome", self.outcome);
        let row = Row {
            id: self.job_id.clone(),
            json: json.with(name, detail.as_str()),
            cells: vec![self.job_id, self.outcome.into(), detail],
        };
        let columns = [column("ID"), column("OUTCOME"), column(heading)];
        Ok(global.output().print(Shape::One, &columns, &[row])?)
    }
}

fn job_not_found() -> CommandResult {
    Err(Failure::NotFound("job not found; search for it with `raftsman job list`".into()))
}

macro_rules! target {
    ($of:ident, $target:expr) => {
        Some(match $target.job_ref() {
            JobRef::Id(id) => pb::$of::Target::JobId(id),
            JobRef::Task { node_group, task_id } => {
                pb::$of::Target::Task(pb::TaskKey { node_group, task_id })
            }
        })
    };
}

impl Suspend {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let target = target!(suspend_request, self.target);
        let request =
            pb::SuspendRequest { target, expected_revision, reason, idempotency: new_idempotency() };
        let response = client.call(request, async |via, request| jobs(via).suspend(request).await).await?;
        let (outcome, final_state) = (response.outcome(), job_state(response.finished_as()));
        if outcome != pb::SuspendOutcome::NotFound {
            let outcome = enum_name(outcome.as_str_name(), "SUSPEND_OUTCOME_");
            let detail = ("state", final_state.to_owned());
            OutcomeRow { job_id: response.job_id.clone(), outcome, detail, json: to_json(&response) }
                .print(global)?;
        }
        suspend_result(outcome, &response.job_id, final_state)
    }
}

fn suspend_result(outcome: pb::SuspendOutcome, job_id: &str, final_state: &str) -> CommandResult {
    use pb::SuspendOutcome::{
        AlreadyFinished, AlreadySuspended, CancelRequested, Ended, NotFound, Suspended, Unspecified,
    };
    match outcome {
        Suspended | AlreadySuspended | Ended => Ok(()),
        CancelRequested => Err(Failure::Conflict(format!("job {job_id} was cancelled; nothing changed"))),
        AlreadyFinished => {
            Err(Failure::Conflict(format!("job {job_id} already finished as {final_state}; nothing changed")))
        }
        NotFound | Unspecified => job_not_found(),
    }
}

impl Resume {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let target = target!(resume_request, self.target);
        let request = pb::ResumeRequest { target, expected_revision, reason, idempotency: new_idempotency() };
        let response = client.call(request, async |via, request| jobs(via).resume(request).await).await?;
        let (outcome, final_state) = (response.outcome(), job_state(response.finished_as()));
        if outcome != pb::ResumeOutcome::NotFound {
            let outcome = enum_name(outcome.as_str_name(), "RESUME_OUTCOME_");
            let detail = ("next_time", time(response.next_time));
            OutcomeRow { job_id: response.job_id.clone(), outcome, detail, json: to_json(&response) }
                .print(global)?;
        }
        resume_result(outcome, &response.job_id, final_state)
    }
}

fn resume_result(outcome: pb::ResumeOutcome, job_id: &str, final_state: &str) -> CommandResult {
    use pb::ResumeOutcome::{
        AlreadyFinished, CancelRequested, Ended, NotFound, NotSuspended, Resumed, Unspecified,
    };
    match outcome {
        Resumed | Ended => Ok(()),
        NotSuspended => Err(Failure::Conflict(format!("job {job_id} is not suspended; nothing changed"))),
        CancelRequested => Err(Failure::Conflict(format!("job {job_id} was cancelled; nothing changed"))),
        AlreadyFinished => {
            Err(Failure::Conflict(format!("job {job_id} already finished as {final_state}; nothing changed")))
        }
        NotFound | Unspecified => job_not_found(),
    }
}

impl Trigger {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let target = target!(trigger_request, self.target);
        let request =
            pb::TriggerRequest { target, expected_revision, reason, idempotency: new_idempotency() };
        let response = client.call(request, async |via, request| jobs(via).trigger(request).await).await?;
        let outcome = response.outcome();
        if outcome != pb::TriggerOutcome::NotFound {
            let outcome = enum_name(outcome.as_str_name(), "TRIGGER_OUTCOME_");
            let detail = ("run", response.run_id.clone());
            OutcomeRow { job_id: response.job_id.clone(), outcome, detail, json: to_json(&response) }
                .print(global)?;
        }
        trigger_result(outcome, &response.run_id)
    }
}

fn trigger_result(outcome: pb::TriggerOutcome, run_id: &str) -> CommandResult {
    use pb::TriggerOutcome::{AlreadyReady, AlreadyRunning, NotFound, Triggered, Unspecified};
    match outcome {
        Triggered => Ok(()),
        AlreadyReady => Err(Failure::Conflict(format!("run {run_id} is already ready; nothing changed"))),
        AlreadyRunning => {
            Err(Failure::Conflict(format!("run {run_id} is already executing; nothing changed")))
        }
        NotFound | Unspecified => job_not_found(),
    }
}

impl Delete {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let target = target!(delete_request, self.target);
        let request = pb::DeleteRequest { target, expected_revision, reason, idempotency: new_idempotency() };
        let response = client.call(request, async |via, request| jobs(via).delete(request).await).await?;
        let outcome = response.outcome();
        if outcome != pb::DeleteOutcome::NotFound {
            let outcome = enum_name(outcome.as_str_name(), "DELETE_OUTCOME_");
            let detail = ("run", response.run_id.clone());
            OutcomeRow { job_id: response.job_id.clone(), outcome, detail, json: to_json(&response) }
                .print(global)?;
        }
        delete_result(outcome, &response.run_id)
    }
}

fn delete_result(outcome: pb::DeleteOutcome, run_id: &str) -> CommandResult {
    use pb::DeleteOutcome::{Deleted, Executing, NotFound, Unspecified};
    match outcome {
        Deleted => Ok(()),
        Executing => Err(Failure::Conflict(format!(
            "run {run_id} is executing; stop it first with `raftsman job cancel` or `raftsman \
             job terminate {run_id}`"
        ))),
        NotFound | Unspecified => job_not_found(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(outcome: CommandResult) -> u8 {
        outcome.map_or_else(|failure| failure.exit_code(), |()| 0)
    }

    #[test]
    fn each_outcome_has_its_exit_code() {
        let suspends = (1..=6).map(|n| pb::SuspendOutcome::try_from(n).expect("an outcome"));
        let suspends: Vec<u8> =
            suspends.map(|outcome| code(suspend_result(outcome, "42.0", "DEAD"))).collect();
        assert_eq!(suspends, [0, 0, 0, 6, 6, 3]);
        let resumes = (1..=6).map(|n| pb::ResumeOutcome::try_from(n).expect("an outcome"));
        let resumes: Vec<u8> = resumes.map(|outcome| code(resume_result(outcome, "42.0", "DEAD"))).collect();
        assert_eq!(resumes, [0, 6, 0, 6, 6, 3]);
        let triggers = (1..=4).map(|n| pb::TriggerOutcome::try_from(n).expect("an outcome"));
        let triggers: Vec<u8> = triggers.map(|outcome| code(trigger_result(outcome, "42.0/1"))).collect();
        assert_eq!(triggers, [0, 6, 6, 3]);
        let deletes = (1..=3).map(|n| pb::DeleteOutcome::try_from(n).expect("an outcome"));
        let deletes: Vec<u8> = deletes.map(|outcome| code(delete_result(outcome, "42.0/1"))).collect();
        assert_eq!(deletes, [0, 6, 3]);
    }
}
