//! `raftsman job suspend`. It prints the exact outcome and maps it to an exit code.

use raftsman_client::JobRef;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, new_idempotency};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{self, enum_name, job_state, to_json};
use super::super::common::pause::{PauseEndFlags, caller_name, warn_of_longer_pause};
use super::common_flags::CommonFlags;
use super::details::find_job;
use super::outcome::{OutcomeRow, job_not_found};
use super::plan::print_warnings;
use super::target::{Target, target};

/// Suspend a job until it is resumed
///
/// Running executions finish, but nothing new is dispatched. A one-time job keeps its pending
/// run; a cron or repeat job creates no runs. Submitting the job again does not resume it.
/// A second suspension can only lengthen the first: the later end applies, and a suspension
/// without an end removes it. An occurrence at exactly the end runs.
/// Exits 6 if the job has finished or was cancelled, or 3 if it does not exist.
///
/// Examples:
///   raftsman job suspend 42.0 --reason 'database migration'
///   raftsman job suspend --task-id nightly -g reports --for 2h
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Suspend {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    flags: CommonFlags,
    #[command(flatten)]
    end: PauseEndFlags,
}

impl Suspend {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let target = target!(suspend_request, self.target.job_ref(&client).await?);
        let (end, by) = (self.end.resolve()?, caller_name());
        let request =
            pb::SuspendRequest { target, expected_revision, reason, idempotency: new_idempotency(), end, by };
        let response = client.call(request, async |via, request| jobs(via).suspend(request).await).await?;
        print_warnings(response.plan.as_ref());
        let (outcome, final_state) = (response.outcome(), job_state(response.finished_as()));
        if outcome != pb::SuspendOutcome::NotFound {
            let job = if end.is_some() { find_job(&client, &response.job_id).await } else { None };
            let suspension = job.and_then(|job| job.suspension);
            if let (Some(earlier), pb::SuspendOutcome::AlreadySuspended) = (&suspension, outcome) {
                warn_of_longer_pause(earlier.until_time, &format!("raftsman job resume {}", response.job_id));
            }
            let detail = match suspension.and_then(|suspension| suspension.until_time) {
                Some(until) => ("until", json::time(Some(until))),
                None => ("state", final_state.to_owned()),
            };
            let outcome = enum_name(outcome.as_str_name(), "SUSPEND_OUTCOME_");
            let json = to_json(&response).with("state", final_state);
            OutcomeRow { job_id: response.job_id.clone(), outcome, detail, json }.print(global)?;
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

#[cfg(test)]
mod tests {
    use super::super::outcome::code;
    use super::*;

    #[test]
    fn each_outcome_has_its_exit_code() {
        let suspends = (1..=6).map(|n| pb::SuspendOutcome::try_from(n).expect("an outcome"));
        let suspends: Vec<u8> =
            suspends.map(|outcome| code(suspend_result(outcome, "42.0", "DEAD"))).collect();
        assert_eq!(suspends, [0, 0, 0, 6, 6, 3]);
    }
}
