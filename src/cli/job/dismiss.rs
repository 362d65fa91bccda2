//! `raftsman job dismiss`. It prints the exact outcome and maps it to an exit code.

use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, new_idempotency};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::enum_name;
use super::outcome::print;
use super::target::RunTarget;

/// Close a run's failure without retrying it
///
/// The run stays in the history, and its job is unchanged. Given a job id, the job's last dead
/// or else failed run is dismissed. Exits 6 if the run has not failed, or 3 if it does not exist.
///
/// Example:
///   raftsman job list --queue dead -o id | xargs -rn1 raftsman job dismiss
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Dismiss {
    #[command(flatten)]
    target: RunTarget,
    /// Reason to record in the job log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

impl Dismiss {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let id = self.target.id(&client).await?;
        let mut request = pb::DismissRunRequest {
            reason: self.reason,
            idempotency: new_idempotency(),
            ..Default::default()
        };
        if id.contains('/') {
            request.run_id.clone_from(&id);
        } else {
            request.last_dead_of = Some(pb::dismiss_run_request::LastDeadOf::JobId(id.clone()));
        }
        let response =
            client.call(request, async |via, request| jobs(via).dismiss_run(request).await).await?;
        let outcome = response.outcome();
        let (run, state) = if response.run_id.is_empty() {
            (&id, "")
        } else {
            let request = pb::GetRunRequest { run_id: response.run_id.clone(), wait: None };
            let found = client.read(request, async |via, request| jobs(via).get_run(request).await).await;
            // Retention may remove a dead run as soon as it has left the dead queue.
            let state = found.ok().and_then(|found| found.run).map_or(pb::RunState::Dead, |run| run.state());
            (&response.run_id, enum_name(state.as_str_name(), "RUN_STATE_"))
        };
        print(global, &response, run, enum_name(outcome.as_str_name(), "DISMISS_OUTCOME_"), state)?;
        dismiss_result(outcome, &id)
    }
}

fn dismiss_result(outcome: pb::DismissOutcome, id: &str) -> CommandResult {
    use pb::DismissOutcome::{AlreadyDismissed, AlreadyRetried, Dismissed, NotDead, NotFound, Unspecified};
    match outcome {
        Dismissed | AlreadyDismissed | AlreadyRetried => Ok(()),
        NotDead if id.contains('/') => {
            Err(Failure::Conflict(format!("run {id} is not dead, failed or skipped; nothing changed")))
        }
        NotDead => Err(Failure::Conflict(format!("job {id} has no recent dead run; nothing changed"))),
        NotFound | Unspecified => {
            Err(Failure::NotFound(format!("{id} was not found; see `raftsman job runs`")))
        }
    }
}
