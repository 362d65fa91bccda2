//! `raftsman job terminate`. It prints the exact outcome and maps it to an exit code.

use raftsman_client::JobClient;
use raftsman_protocol::pb;

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, new_idempotency};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::enum_name;
use super::outcome::print;
use super::run_choice;
use super::target::RunTarget;

/// Stop a running execution without retrying it
///
/// The execution is asked to stop, and is killed after a grace period. Given a job id, the
/// job's active run is terminated. An on-demand job with several active runs needs a run id, and
/// a run of it that is not executing is cancelled. So is a parked run of any job.
///
/// Examples:
///   raftsman job terminate 42.0/3 --reason 'wrong input'
///   raftsman job terminate --task-id deploy -g ops --cleanup
#[derive(Debug, clap::Args)]
#[command(visible_alias = "kill", verbatim_doc_comment)]
pub(super) struct Terminate {
    #[command(flatten)]
    target: RunTarget,
    /// Workflows: still run the steps with `when: always` or `when: failure`
    #[arg(long)]
    cleanup: bool,
    /// Reason to record in the job log
    #[arg(long, default_value = "")]
    reason: String,
}

/// Resolves `id` to a run id. A job id resolves to the job's active run, or otherwise to its last run.
async fn run_id(client: &JobClient, id: &str) -> Result<String, Failure> {
    if id.contains('/') {
        return Ok(id.to_owned());
    }
    let job = client.get(id).await?;
    let mut others =
        Vec::from_iter(run_choice::active_runs(client, &job).await?.into_iter().map(|run| run.run_id));
    let run = job.run.ok_or_else(|| Failure::Conflict(format!("job {id} has no run yet")))?;
    others.retain(|other| *other != run.run_id);
    if job.spec.is_some_and(|spec| spec.on_demand())
        && let Some(other) = others.last()
    {
        return Err(Failure::Conflict(format!(
            "job {id} has several active runs, such as {} and {other}. Give the id of the run that you mean; \
             nothing changed",
            run.run_id
        )));
    }
    run_choice::announce(&run.run_id, &others);
    Ok(run.run_id)
}

impl Terminate {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let run_id = run_id(&client, &self.target.id(&client).await?).await?;
        let request = pb::TerminateRequest {
            run_id: run_id.clone(),
            reason: self.reason,
            cleanup: self.cleanup,
            idempotency: new_idempotency(),
        };
        let call = async |via, request| jobs(via).terminate(request).await;
        let response = client.call(request, call).await?;
        let outcome = response.outcome();
        print(global, &response, &run_id, enum_name(outcome.as_str_name(), "TERMINATE_OUTCOME_"), "")?;
        terminate_result(outcome, &run_id)
    }
}

fn terminate_result(outcome: pb::TerminateOutcome, run_id: &str) -> CommandResult {
    match outcome {
        pb::TerminateOutcome::Requested => Ok(()),
        pb::TerminateOutcome::NotExecuting => Err(Failure::Conflict(format!(
            "run {run_id} is not executing; use `raftsman job cancel` to cancel its job"
        ))),
        pb::TerminateOutcome::AlreadyFinished => {
            Err(Failure::Conflict(format!("run {run_id} already finished")))
        }
        pb::TerminateOutcome::NotFound | pb::TerminateOutcome::Unspecified => {
            Err(Failure::NotFound(format!("run {run_id} was not found; see `raftsman job runs`")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::outcome::code;
    use super::*;

    #[test]
    fn each_outcome_has_its_exit_code() {
        use pb::TerminateOutcome;
        let terminates = [
            TerminateOutcome::Requested,
            TerminateOutcome::NotExecuting,
            TerminateOutcome::AlreadyFinished,
            TerminateOutcome::NotFound,
        ];
        assert_eq!(terminates.map(|outcome| code(terminate_result(outcome, "42.0/3"))), [0, 6, 6, 3]);
    }
}
