//! Pending approvals. The child of such a step is suspended, but unlike other suspended runs it ends by itself: at its
//! deadline, or when its workflow is replaced.

use raftsman_domain::{JobSpec, RunId, Timestamp};

use super::control;
use super::replacement::{self, REPLACED};
use crate::ReadRows;
use crate::lifecycle::end::{self, RunEnd};
use crate::schema::level::COMPOSITION;
use crate::schema::reply::Rejection;
use crate::schema::row::{ActiveRun, ActiveState, FinalState, SkipReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Marks a child as waiting for an approval.
pub(super) fn request(change: &Change<'_>, live: &mut ActiveRun, spec: &JobSpec) -> Result<(), BaseError> {
    if change.feature_level() >= COMPOSITION {
        // A child cannot end while its parent is creating it, so the next tick withdraws this approval.
        let is_withdrawn = replacement::is_replaced(change, live)?;
        live.extension.approve_by = Some(if is_withdrawn { change.now() } else { deadline(live, spec) });
    }
    Ok(())
}

/// Recomputes the deadline after an update of the child.
pub(crate) fn follow_revision(live: &mut ActiveRun, spec: &JobSpec) {
    // A withdrawn approval expires at its creation, and stays withdrawn.
    if live.extension.approve_by.is_some_and(|at| at != live.created) {
        live.extension.approve_by = Some(deadline(live, spec));
    }
}

/// A step that executes nothing consists of its wait, so its run timeout limits that wait.
fn deadline(live: &ActiveRun, spec: &JobSpec) -> Timestamp {
    let only_waits = spec.extension.workflow.as_ref().is_some_and(|nested| nested.steps.is_empty());
    let timeout = spec.run_timeout.filter(|_| only_waits).map(|timeout| live.due + timeout);
    live.start_by.into_iter().chain(timeout).min().unwrap_or(Timestamp::MAX)
}

/// Returns the child with its mark, if it has been waiting for an approval since before feature level 13.
pub(super) fn upgraded(
    change: &Change<'_>,
    run: RunId,
    live: &ActiveRun,
) -> Result<Option<ActiveRun>, BaseError> {
    if change.feature_level() >= COMPOSITION
        && matches!(live.state, ActiveState::Suspended { .. })
        && live.extension.approve_by.is_none()
        && let Some(link) = &live.extension.child
        && let Some(job) = change.job(run.job)?.filter(|job| job.suspended == Some(job.created))
        && control::step_matches(change, link, |step| step.approval)?
    {
        let mut live = live.clone();
        request(change, &mut live, &job.spec)?;
        return Ok(Some(live));
    }
    Ok(None)
}

/// Whether the run is a child that waits for its approval.
pub(crate) fn is_pending(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(false) };
    Ok(upgraded(change, run, &live)?.as_ref().unwrap_or(&live).awaits_approval())
}

/// Returns the reason why the run's approval can no longer be granted, although the run has not ended yet.
pub(crate) fn rejection(change: &Change<'_>, run: RunId) -> Result<Option<Rejection>, BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(None) };
    let upgraded = upgraded(change, run, &live)?;
    let live = upgraded.as_ref().unwrap_or(&live);
    let why = match live.approval_deadline() {
        _ if live.awaits_approval() && replacement::is_replaced(change, live)? => {
            format!("{REPLACED}; approve the run of that revision")
        }
        Some(at) if at < change.now() => format!("its deadline passed at {at}; retry its workflow"),
        Some(_) | None => return Ok(None),
    };
    Ok(Some(Rejection::Workflow(format!("job {} cannot be approved, because {why}", run.job))))
}

/// Ends a child whose approval is overdue or withdrawn.
pub(crate) fn expire(change: &mut Change<'_>, run: RunId, live: ActiveRun) -> Result<(), BaseError> {
    let (reason, error) = match replacement::is_replaced(change, &live)? {
        true => (SkipReason::Superseded, REPLACED),
        false => (SkipReason::DeadlinePassed, ActiveRun::APPROVAL_EXPIRED),
    };
    let final_state = FinalState::Skipped { reason, last: live.due, count: 1 };
    end::end_run(change, run, live, RunEnd::without_result(final_state, error))
}
