//! `raftsman job cancel`. It prints the exact outcome and maps it to an exit code.

use raftsman_client::JobRef;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, new_idempotency};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{enum_name, job_state};
use super::outcome::print;
use super::target::{Target, target};

/// Cancel a job and ask its running executions to stop
///
/// No further runs are dispatched. The outcome is CANCELLED if nothing was running, or
/// CANCEL_REQUESTED if an execution was asked to stop. Exits 6 if the job has already finished,
/// or 3 if it does not exist. To let a workflow run its cleanup steps, use
/// `raftsman job terminate --cleanup` instead.
///
/// Examples:
///   raftsman job cancel 42.0
///   raftsman job cancel --task-id nightly -g reports
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Cancel {
    #[command(flatten)]
    target: Target,
    /// Reason to record in the job log
    #[arg(long, default_value = "")]
    reason: String,
}

impl Cancel {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let target = target!(cancel_request, self.target.job_ref(&client).await?);
        let request = pb::CancelRequest { target, idempotency: new_idempotency(), reason: self.reason };
        let response = client.call(request, async |via, request| jobs(via).cancel(request).await).await?;
        super::plan::print_warnings(response.plan.as_ref());
        let (outcome, final_state) = (response.outcome(), job_state(response.finished_as()));
        if outcome != pb::CancelOutcome::NotFound {
            print(
                global,
                &response,
                &response.job_id,
                enum_name(outcome.as_str_name(), "CANCEL_OUTCOME_"),
                final_state,
            )?;
        }
        cancel_result(outcome, &response.job_id, final_state)
    }
}

fn cancel_result(outcome: pb::CancelOutcome, job_id: &str, final_state: &str) -> CommandResult {
    match outcome {
        pb::CancelOutcome::Cancelled | pb::CancelOutcome::CancelRequested => Ok(()),
        pb::CancelOutcome::AlreadyFinished => {
            Err(Failure::Conflict(format!("job {job_id} already finished as {final_state}; nothing changed")))
        }
        pb::CancelOutcome::NotFound | pb::CancelOutcome::Unspecified => {
            Err(Failure::NotFound("job not found; search for it with `raftsman job list`".into()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::outcome::code;
    use super::*;

    #[test]
    fn each_outcome_has_its_exit_code() {
        use pb::CancelOutcome;
        let cancels = [
            CancelOutcome::Cancelled,
            CancelOutcome::CancelRequested,
            CancelOutcome::AlreadyFinished,
            CancelOutcome::NotFound,
        ];
        assert_eq!(cancels.map(|outcome| code(cancel_result(outcome, "42.0", "DEAD"))), [0, 0, 6, 3]);
    }
}
