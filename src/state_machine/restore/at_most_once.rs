//! Keeps at-most-once work from starting if the old cluster may have started it after the snapshot, because it is overdue or
//! follows a pending signal or approval. A one-shot or on-demand job is held for review, and a schedule skips what it has missed.

use raftsman_domain::{JobId, Position, RunId, Timestamp};

use super::{MissedPolicy, skip_missed_occurrences};
use crate::ReadRows;
use crate::lifecycle::checkpoints::review::{stop_workflow, suspend_job};
use crate::lifecycle::suspension;
use crate::schema::key::Key;
use crate::schema::limits::DUE_PER_ENTRY_MAX;
use crate::schema::row::ActiveRun;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;
use crate::views::overdue::SnapshotState;

/// Handles a batch of active runs that starts at `from`. Returns the start of the next batch.
pub(super) fn next_runs(
    change: &mut Change<'_>,
    from: RunId,
    missed: MissedPolicy,
) -> Result<Option<RunId>, BaseError> {
    let end = Key::Active(RunId::of_whole(JobId(Position::MAX)));
    let mut next = None;
    for (key, _) in change.scan(&Key::Active(from), &end, DUE_PER_ENTRY_MAX)? {
        let Key::Active(run) = key else { continue };
        // The end of an earlier run can have made this one ready, so the row is read again.
        if let Some(active) = change.active_run(run)?
            && may_have_continued(&active, change.now(), missed)
        {
            // Any job may have set the mark after its signal, so a restore for review holds every signal wait.
            let awaits_signal = active.extension.wait.as_ref().is_some_and(|wait| wait.signal.is_some());
            let is_protected = leads_to_protected_work(change, run)?;
            if is_protected || awaits_signal && missed == MissedPolicy::Hold {
                protect(change, active.extension.child.as_ref().map_or(run, |link| link.root), is_protected)?;
            }
        }
        next = Some(RunId { number: run.number + 1, ..run });
    }
    Ok(next)
}

/// Handles a batch of schedules that starts at `from`. Returns the start of the next batch.
pub(super) fn next_schedules(change: &mut Change<'_>, from: JobId) -> Result<Option<JobId>, BaseError> {
    let mut next = None;
    for (key, _) in
        change.scan(&Key::Periodic(from), &Key::Periodic(JobId(Position::MAX)), DUE_PER_ENTRY_MAX)?
    {
        let Key::Periodic(id) = key else { continue };
        if change.job(id)?.is_some_and(|job| job.spec.has_at_most_once_work()) {
            skip_missed_occurrences(change, id)?;
        }
        next = Some(JobId::from_u64(id.as_u64() + 1));
    }
    Ok(next)
}

/// The other policies start no overdue run anyway.
fn may_have_continued(run: &ActiveRun, now: Timestamp, missed: MissedPolicy) -> bool {
    missed == MissedPolicy::RunLate && SnapshotState::of_overdue(run, now).is_some()
        || run.signal_deadline().is_some()
        || run.awaits_approval()
}

/// Whether the run or one of its ancestors is at most once, or has such a step.
fn leads_to_protected_work(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    let mut next = Some(run);
    while let Some(run) = next
        && let Some(active) = change.active_run(run)?
    {
        let started = active.extension.workflow.map(|id| change.required_definition(id)).transpose()?;
        if change.job(run.job)?.is_some_and(|job| job.spec.has_at_most_once_work())
            || change.spec_of(run.job, active.revision)?.has_at_most_once_work()
            || started.is_some_and(|steps| steps.all_steps().iter().any(|step| step.at_most_once))
        {
            return Ok(true);
        }
        next = active.extension.child.as_ref().map(|link| link.parent);
    }
    Ok(false)
}

fn protect(change: &mut Change<'_>, root: RunId, stops_periodic: bool) -> Result<(), BaseError> {
    let (Some(active), Some(job)) = (change.active_run(root)?, change.job(root.job)?) else { return Ok(()) };
    // A recovery keeps executions. One that is at most once reports its result, or ends with an unknown outcome.
    if active.execution().is_some()
        || active.stop.is_some()
        || suspension::is_suspended(change, root.job, &active)?
    {
        Ok(())
    } else if job.spec.is_periodic() && !job.spec.is_on_demand() {
        if stops_periodic { stop_workflow(change, root) } else { Ok(()) }
    } else {
        suspend_job(change, root.job, &job)
    }
}
