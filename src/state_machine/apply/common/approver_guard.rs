//! Surrounds every command on the child of a workflow: refuses it if only the step's approvers may make it, and records
//! the decision if it approves or rejects the child. A refusal is not stored for deduplication.

use raftsman_domain::RunId;

use super::job_lookup;
use crate::lifecycle::workflow::approvers::{self, ChildOperation};
use crate::lifecycle::workflow::decision;
use crate::schema::command_table::commands_with;
use crate::schema::level::HEALTH;
use crate::schema::workflow::Verdict;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;
use crate::{Command, ReadRows, Reply};

/// Calls `apply`, unless the caller may not make this command.
pub(in crate::apply) fn around(
    change: &mut Change<'_>,
    command: &Command,
    apply: impl FnOnce(&mut Change<'_>, &Command) -> Result<Reply, BaseError>,
) -> Result<Reply, BaseError> {
    let effect = effect_of(command).filter(|_| change.feature_level() >= HEALTH);
    let job = effect.and_then(|_| command.target_job()).map(|job| job_lookup::find(change, &job));
    let run = job.transpose()?.flatten().map(|job| RunId { job, number: 0 });
    let live = run.map(|run| change.active_run(run)).transpose()?.flatten();
    let (Some((operation, decides)), Some(run), Some(live)) = (effect, run, live) else {
        return apply(change, command);
    };
    if let Some(rejection) = approvers::check_child(change, (run, &live), operation)? {
        let first_reply = command.request_key().map(|key| change.rows_before().first_reply(key));
        return Ok(first_reply.transpose()?.flatten().unwrap_or(Reply::Rejected(rejection)));
    }
    let reply = apply(change, command)?;
    if let (Some(link), Some((verdict, reason))) = (&live.extension.child, decides)
        && live.awaits_approval()
        && change.active_run(run)?.is_none_or(|after| !after.awaits_approval())
    {
        decision::record(change, link, verdict, reason)?;
    }
    Ok(reply)
}

/// What a command does to a child, with the verdict and its reason if the command can decide an approval.
type Effect<'a> = (ChildOperation, Option<(Verdict, &'a str)>);

fn effect_of(command: &Command) -> Option<Effect<'_>> {
    use ChildOperation::{Edit, Release, Stop};
    Some(match command {
        Command::Resume(it) => (Release, Some((Verdict::Approved, &it.reason))),
        Command::Trigger(it) => {
            (if it.overrides.is_some() { Edit } else { Release }, Some((Verdict::Approved, &it.operation.reason)))
        }
        Command::Cancel(it) => (Stop, Some((Verdict::Rejected, &it.reason))),
        Command::Delete(it) => (Stop, Some((Verdict::Rejected, &it.reason))),
        Command::Terminate(_) => (Stop, None),
        Command::Update(_) => (Edit, None),
        // A retry reaches only a root, and checks its own choices. A child has no task key that the others could name.
        Command::Retry(_)
        | Command::Submit(_)
        | Command::ApplyJobs(_)
        | Command::PruneJobs(_)
        | Command::ChangeScheduleSet(_)
        // These decide nothing.
        | Command::Suspend(_)
        | Command::Dismiss(_)
        | Command::Signal(_)
        | commands_with!(scope, No) => return None,
    })
}
