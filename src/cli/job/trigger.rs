//! `raftsman job trigger`. It prints the exact outcome and maps it to an exit code.

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, new_idempotency};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{enum_name, to_json};
use super::common_flags::CommonFlags;
use super::outcome::{OutcomeRow, job_not_found};
use super::target::{Target, target};
use crate::client::JobRef;
use crate::protocol::pb;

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

#[cfg(test)]
mod tests {
    use super::super::outcome::code;
    use super::*;

    #[test]
    fn each_outcome_has_its_exit_code() {
        let triggers = (1..=4).map(|n| pb::TriggerOutcome::try_from(n).expect("an outcome"));
        let triggers: Vec<u8> = triggers.map(|outcome| code(trigger_result(outcome, "42.0/1"))).collect();
        assert_eq!(triggers, [0, 6, 6, 3]);
    }
}
