//! Lets a submit take the task key of a cancelled job that is still executing, without overlapping that execution.
//!
//! Each run of the cancelled job records the key that it has yielded. While such a run is in flight, no run of the key's holder
//! starts. That is checked only when a ready run is about to start, so it does not matter how the run became ready, or how often
//! the key has changed hands since. For the same reason, it is always safe to end a run's wait early.

use raftsman_domain::{JobId, JobSpec, RunId, Timestamp};

use crate::ReadRows;
use crate::index::yielded_keys::YieldedKey;
use crate::schema::effect::Effect;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, ActiveState, Recurrence, StopReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether an active job only waits for its cancelled runs to stop. A later trigger or replacement gives it other work.
pub(crate) fn can_yield_key(change: &Change<'_>, job: JobId) -> Result<bool, BaseError> {
    Ok(Rule::SubmitsFollowCancelledJobs.applies_at(change.feature_level())
        && change.periodic(job)?.is_none_or(|row| row.recurrence == Recurrence::Stopped { restart: false })
        && change.active_runs(job)?.iter().all(|(_, live)| live.stop == Some(StopReason::Cancel)))
}

/// Records on the runs of the cancelled `job` that `successor` has taken its task key.
pub(crate) fn yield_key(change: &mut Change<'_>, job: JobId, successor: &JobSpec) -> Result<(), BaseError> {
    for (run, live) in change.active_runs(job)? {
        // A job that an update has moved can yield a second key. The runs that wait under the first one rely on its record.
        if live.extension.yielded_key.is_none() {
            let mut live = ActiveRun::clone(&live);
            live.extension.yielded_key =
                Some(Box::new((successor.node_group.clone(), successor.task_id.clone())));
            change.put_active(run, live)?;
        }
    }
    Ok(())
}

/// Returns whether a ready run may start. If it may not, it leaves the ready queue until a cancelled run has ended.
#[inline]
pub(crate) fn admit(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> Result<bool, BaseError> {
    let yielded = change.indexes().yielded_keys();
    if yielded.is_empty() || live.executions > 0 || live.extension.child.is_some() {
        return Ok(true);
    }
    let Some(job) = change.job(run.job)? else { return Ok(true) };
    let Some(cancelled) = yielded.run_of(&job.spec) else { return Ok(true) };
    let mut live = ActiveRun { state: ActiveState::QUEUED, ..live.clone() };
    live.extension.awaited_run = Some(cancelled);
    change.put_active(run, live)?;
    Ok(false)
}

/// Ends the waits under a key, because a run that had yielded it has ended.
pub(crate) fn on_run_ended(change: &mut Change<'_>, (group, task): &YieldedKey) -> Result<(), BaseError> {
    let Some(holder) = change.find_job(group, task)? else { return Ok(()) };
    for (run, live) in change.active_runs(holder)? {
        if live.extension.awaited_run.is_some() {
            let mut live = ActiveRun::clone(&live);
            end_wait(change.now(), &mut live);
            change.effect(Effect::Ready(live.node_group.clone()));
            change.put_active(run, live)?;
        }
    }
    Ok(())
}

/// Makes a run ready again if it waits for another run.
pub(crate) fn end_wait(now: Timestamp, live: &mut ActiveRun) {
    if live.extension.awaited_run.is_some() {
        (live.extension.awaited_run, live.state) = (None, ActiveState::Ready { since: now });
    }
}
