//! Advances time. First skips the ready runs whose start deadline has passed and ends those whose pinned
//! TaskTracker is gone, then reopens throttled gates, and then processes the runs and occurrences that are due. The work per command is bounded. A
//! `Tick` has no payload; it uses the timestamp of its log entry.

use std::collections::BTreeSet;

use raftsman_domain::RunId;

use crate::index::active::Waiter;
use crate::lifecycle::checkpoints::{deadlines, review};
use crate::lifecycle::workflow::approval;
use crate::lifecycle::{due, end, gates, occurrences, routing};
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::limits::{DUE_PER_ENTRY_MAX, OVERTAKING_MAX};
use crate::schema::reply::Reply;
use crate::schema::row::{ActiveRun, ActiveState};
use crate::tables::base_store::BaseError;
use crate::tables::bursts::is_time_critical;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>) -> Result<Reply, BaseError> {
    let mut budget = DUE_PER_ENTRY_MAX;
    let too_late: Vec<RunId> = change.indexes().too_late(change.now()).take(budget).collect();
    for run in too_late {
        skip_overdue_run(change, run)?;
        budget -= 1;
    }
    let expired_pins: Vec<RunId> = change.indexes().expired_pins(change.now()).take(budget).collect();
    for run in expired_pins {
        routing::give_up_pinned_run(change, run)?;
        budget -= 1;
    }
    // Half of the budget is left for runs, even if a million key rows expire at once.
    budget -= gates::expire_timers(change, budget / 2)?;
    let mut due = change.indexes().due_within(change.now(), budget, change.feature_level());
    if due.len() == budget && Rule::DeadlinesOvertakeBursts.applies_at(change.feature_level()) {
        let overtaking = overtaking_waiters(change)?;
        let moved = BTreeSet::from_iter(overtaking.iter().copied());
        due.retain(|waiter| !moved.contains(waiter));
        due = overtaking.into_iter().chain(due).take(budget).collect();
    }
    let runs = due.iter().filter_map(|waiter| if let Waiter::Run(run) = waiter { Some(*run) } else { None });
    change.prefetch_runs(runs)?;
    let occurrences = due.iter().filter(|waiter| matches!(waiter, Waiter::Occurrence(_)));
    change.prefetch_schedules(occurrences.map(|waiter| waiter.job()))?;
    for waiter in due {
        if budget == 0 {
            break;
        }
        match waiter {
            Waiter::Run(run) => {
                process_due_run(change, run)?;
                budget -= 1;
            }
            Waiter::Occurrence(job) => budget -= occurrences::settle(change, job, budget)?.min(budget),
        }
    }
    Ok(Reply::Done)
}

/// Returns the time-critical runs and occurrences that are due behind earlier occurrences of their node group. A gated job is
/// not among them, because its gate may be ordered.
fn overtaking_waiters(change: &Change<'_>) -> Result<Vec<Waiter>, BaseError> {
    let behind = change.indexes().waiting_index().due_behind_occurrences(change.now());
    let behind = Vec::from_iter(behind.take(OVERTAKING_MAX));
    change.prefetch(behind.iter().map(|waiter| Key::Job(waiter.job())))?;
    let mut overtaking = Vec::new();
    for waiter in behind {
        let job = change.job(waiter.job())?;
        if job.is_some_and(|job| is_time_critical(&job.spec) && job.spec.extension.gate.is_none()) {
            overtaking.push(waiter);
        }
    }
    Ok(overtaking)
}

/// Skips a ready run that was not dispatched before its start deadline, or a child that was not approved in time.
fn skip_overdue_run(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(()) };
    if live.awaits_approval() {
        return approval::expire(change, run, ActiveRun::clone(&live));
    }
    end::skip_after_deadline(change, run, ActiveRun::clone(&live))
}

fn process_due_run(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    match change.active_run(run)? {
        // The timeout of an earlier run in this tick has held the job.
        Some(live) if matches!(live.state, ActiveState::Suspended { .. }) => Ok(()),
        Some(live) if deadlines::is_in_doubt(change, &live)? => review::on_timeout(change, run, &live),
        Some(live) => due::make_ready_or_skip(change, run, ActiveRun::clone(&live)),
        None => Ok(()),
    }
}
