//! Lets the occurrences, triggers and backfilled times of a schedule that forbids overlap execute one after another.
//!
//! A ready run is checked only when it is about to start. If another run is in its way, it records that run and leaves the ready
//! queue. It is always safe to end such a wait early, because the check is then repeated.
//!
//! No wait is part of a cycle: a run of the job itself waits only for a run in flight, and a backfilled time also for a run of
//! the job.

use raftsman_domain::{JobId, RunId};

use super::resubmission;
use crate::ReadRows;
use crate::lifecycle::gates;
use crate::lifecycle::workflow::control;
use crate::schema::effect::Effect;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, ActiveState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns whether a ready run may start. If it may not, it waits for the run that is in its way.
#[inline]
pub(crate) fn admit(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> Result<bool, BaseError> {
    let Some(schedule) = live.extension.backfill_of.or((live.periodic || live.manual).then_some(run.job))
    else {
        return Ok(true);
    };
    let Some(other) = run_in_the_way(change, (run, live), schedule)? else { return Ok(true) };
    let mut live = ActiveRun { state: ActiveState::QUEUED, ..live.clone() };
    live.extension.awaited_run = Some(other);
    change.put_active(run, live)?;
    Ok(false)
}

/// Makes the runs ready again that wait for `run`, because it has ended, or does not execute for now.
#[inline]
pub(crate) fn end_turn(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    if !Rule::RunsOfAScheduleTakeTurns.applies_at(change.feature_level()) {
        return Ok(());
    }
    for waiting in change.indexes().turns().waiting_for(run) {
        if let Some(live) = change.active_run(waiting)?.filter(|live| live.extension.awaited_run == Some(run))
        {
            let mut live = ActiveRun::clone(&live);
            resubmission::end_wait(change.now(), &mut live);
            change.effect(Effect::Ready(live.node_group.clone()));
            change.put_active(waiting, live)?;
        }
    }
    Ok(())
}

/// Whether the job's next occurrence gets a run despite its active runs, because all of those are triggers.
pub(crate) fn has_only_triggers(change: &Change<'_>, job: JobId) -> Result<bool, BaseError> {
    Ok(Rule::RunsOfAScheduleTakeTurns.applies_at(change.feature_level())
        && change.active_runs(job)?.iter().all(|(_, live)| live.manual && live.extension.planned.is_none()))
}

fn run_in_the_way(
    change: &Change<'_>,
    (run, live): (RunId, &ActiveRun),
    schedule: JobId,
) -> Result<Option<RunId>, BaseError> {
    if !Rule::RunsOfAScheduleTakeTurns.applies_at(change.feature_level()) {
        return Ok(None);
    }
    let forbids_overlap = change.job(schedule)?.is_some_and(|job| {
        job.spec.is_periodic() && job.spec.rely_on_previous_cycle && !job.spec.is_on_demand()
    });
    if !forbids_overlap {
        return Ok(None);
    }
    let backfill = live.extension.child.as_ref().map(|link| link.parent);
    // Most runs are the only one of their job, which the periodic row shows without a scan.
    let is_only_run = backfill.is_none() && change.periodic(schedule)?.is_none_or(|row| row.active_runs <= 1);
    let own_runs = if is_only_run { Vec::new() } else { change.active_runs(schedule)? };
    let times = change.indexes().turns().backfilled_times(schedule, backfill);
    for other in own_runs.iter().map(|(other, _)| *other).chain(times).filter(|other| *other != run) {
        if is_executing(change, other)? {
            return Ok(Some(other));
        }
    }
    // A time that has begun may hold a permit which the job's run needs, and an ordered gate has its own order.
    if backfill.is_none() || live.executions > 0 || gates::prevents_overlap(change, run, live)? {
        return Ok(None);
    }
    let goes_first = |other: &ActiveRun| match other.state {
        ActiveState::Ready { .. } => !other.is_too_late(change.now()),
        _ => other.extension.awaited_run.is_some(),
    };
    Ok(own_runs.into_iter().find(|(_, other)| goes_first(other)).map(|(other, _)| other))
}

/// A suspension can hold a workflow for days, so nothing waits for such a one.
fn is_executing(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(false) };
    Ok(live.is_in_flight() && !(live.parent_state().is_some() && control::is_held(change, run)?))
}
