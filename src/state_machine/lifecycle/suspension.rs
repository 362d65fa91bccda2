//! Suspends the runs of a suspended job, and restores them when the job is resumed. It also keeps the details of a
//! suspension, which exist only as long as the suspension that they describe.

use raftsman_domain::{JobId, RunId, Timestamp};

use crate::ReadRows;
use crate::lifecycle::checkpoints::deadlines;
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::start::{overlap, resubmission};
use crate::lifecycle::{due, revision};
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, ActiveState, FinalState, Hold, SkipReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether the job's suspension prevents this run from being dispatched.
pub(crate) fn is_suspended(change: &Change<'_>, job: JobId, live: &ActiveRun) -> Result<bool, BaseError> {
    let suspended = change.job(job)?.is_some_and(|job| job.suspended.is_some());
    Ok(suspended && !live.despite_suspend)
}

/// Stores who has suspended the job, why and until when.
pub(crate) fn record_details(change: &mut Change<'_>, job: JobId, details: Hold) -> Result<(), BaseError> {
    if !Rule::PausesCanEnd.applies_at(change.feature_level()) {
        return Ok(());
    }
    change.put_pause(Key::Suspension(job), details)
}

/// Returns the end of a job's suspension, for the membership that outlives the job when it is pruned.
pub(crate) fn end_to_remember(change: &Change<'_>, job: JobId) -> Result<Option<Timestamp>, BaseError> {
    if !Rule::PrunedSuspensionsKeepTheirEnd.applies_at(change.feature_level()) {
        return Ok(None);
    }
    Ok(change.suspension(job)?.and_then(|details| details.until()))
}

/// Deletes the details, and so the timer, of a suspension that has ended or has become the hold of a restore.
pub(crate) fn delete_details(change: &mut Change<'_>, job: JobId) -> Result<(), BaseError> {
    // Deleting a missing row would change the digest of earlier feature levels.
    if change.suspension(job)?.is_none() {
        return Ok(());
    }
    change.delete(Key::Suspension(job))
}

/// Suspends a waiting or ready run. The run of a cron or repeat job ends instead, unless it has done part of its work.
pub(crate) fn suspend_run(change: &mut Change<'_>, id: RunId, mut live: ActiveRun) -> Result<(), BaseError> {
    if live.periodic
        && !live.is_resumable()
        && !change.job(id.job)?.is_some_and(|job| job.spec.is_on_demand())
    {
        return end_periodic_run(change, id, live);
    }
    overlap::end_turn(change, id)?;
    resubmission::end_wait(change.now(), &mut live);
    live.state = suspended_state(&live.state);
    deadlines::stop_if_held(change, id, &mut live)?;
    revision::adopt_newest(change, id, &mut live)?;
    change.put_active(id, live)
}

/// Returns the suspended state that corresponds to `state`.
pub(crate) fn suspended_state(state: &ActiveState) -> ActiveState {
    match state {
        ActiveState::Waiting { until } => ActiveState::Suspended { until: Some(*until) },
        ActiveState::Suspended { until } => ActiveState::Suspended { until: *until },
        ActiveState::Ready { .. } | ActiveState::Executing { .. } | ActiveState::Parent(_) => {
            ActiveState::Suspended { until: None }
        }
    }
}

fn end_periodic_run(change: &mut Change<'_>, id: RunId, live: ActiveRun) -> Result<(), BaseError> {
    let skipped = FinalState::Skipped { reason: SkipReason::Suspended, last: live.due, count: 1 };
    let final_state = if live.executions == 0 { skipped } else { FinalState::Failed };
    end::end_run(change, id, live, RunEnd::without_result(final_state, "its job was suspended"))
}

/// Returns a suspended run to its previous state. If its wait ended during the suspension, the run becomes
/// due now.
pub(crate) fn resume_run(change: &mut Change<'_>, id: RunId, mut live: ActiveRun) -> Result<(), BaseError> {
    deadlines::restart(change, &mut live)?;
    let ActiveState::Suspended { until } = live.state else { return Ok(()) };
    let now = change.now();
    match until {
        // The next tick holds the job for review if the timeout may be false.
        Some(until) if until > now || deadlines::is_in_doubt(change, &live)? => {
            live.state = ActiveState::Waiting { until };
            change.put_active(id, live)
        }
        Some(_) => due::make_ready_or_skip(change, id, live),
        None => {
            live.state = ActiveState::Ready { since: now };
            change.effect(Effect::Ready(live.node_group.clone()));
            change.put_active(id, live)
        }
    }
}
