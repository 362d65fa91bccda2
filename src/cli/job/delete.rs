//! `raftsman job delete`. It prints the exact outcome and maps it to an exit code.

use raftsman_client::JobRef;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, new_idempotency};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{enum_name, to_json};
use super::common_flags::CommonFlags;
use super::outcome::{OutcomeRow, job_not_found};
use super::target::{Target, target};

/// Delete a job and its history, cancelling any waiting runs
///
/// Exits 6 if a run is executing (cancel the job or terminate the run first), or 3 if the job
/// does not exist.
///
/// Example:
///   raftsman job list --top-level --state succeeded -o id | xargs -rn1 raftsman job delete
#[derive(Debug, clap::Args)]
#[command(visible_alias = "rm", verbatim_doc_comment)]
pub(super) struct Delete {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    flags: CommonFlags,
}

impl Delete {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let CommonFlags { expected_revision, reason } = self.flags;
        let target = target!(delete_request, self.target.job_ref(&client).await?);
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
    use super::super::outcome::code;
    use super::*;

    #[test]
    fn each_outcome_has_its_exit_code() {
        let deletes = (1..=3).map(|n| pb::DeleteOutcome::try_from(n).expect("an outcome"));
        let deletes: Vec<u8> = deletes.map(|outcome| code(delete_result(outcome, "42.0/1"))).collect();
        assert_eq!(deletes, [0, 6, 3]);
    }
}
