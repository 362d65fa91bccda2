//! Advances time. First skips the ready runs whose start deadline has passed and ends those whose pinned
//! TaskTracker is gone, then reopens throttled gates, and then processes the runs and occurrences that are due. Last, it lifts the
//! pauses that have reached their end. The work per command is bounded. A
//! `Tick` has no payload; it uses the timestamp of its log entry.

use raftsman_domain::RunId;

use super::{pause_cluster, resume, resume_queue};
use crate::ReadRows;
use crate::index::active::Waiter;
use crate::index::pauses::Paused;
use crate::lifecycle::checkpoints::{deadlines, review};
use crate::lifecycle::workflow::approval;
use crate::lifecycle::{due, end, gates, occurrences, routing};
use crate::schema::command::Overtake;
use crate::schema::limits::DUE_PER_ENTRY_MAX;
use crate::schema::reply::Reply;
use crate::schema::row::{ActiveRun, ActiveState};
use crate::tables::base_store::BaseError;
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
    let due = change.indexes().due_within(change.now(), budget, change.feature_level());
    process_due(change, due, budget)?;
    lift_ended_pauses(change)?;
    Ok(Reply::Done)
}

/// It has a budget of its own, so that a backlog of due runs cannot prolong a pause.
fn lift_ended_pauses(change: &mut Change<'_>) -> Result<(), BaseError> {
    let mut budget = DUE_PER_ENTRY_MAX;
    let ended = Vec::from_iter(change.indexes().pauses().ended(change.now()).take(budget).cloned());
    for (until, paused) in ended {
        match paused {
            Paused::Cluster(scope) => _ = pause_cluster::resume(change, scope)?,
            Paused::Group(group) => resume_queue::lift_own_pause(change, &group)?,
            Paused::Job(_) if budget == 0 => {}
            Paused::Job(job) => {
                budget = budget.saturating_sub(1 + change.active_runs(job)?.len());
                resume::at_end(change, job, until)?;
            }
        }
    }
    Ok(())
}

/// Processes what would otherwise wait for the remaining ticks of paced bursts.
pub(super) fn overtake(change: &mut Change<'_>, command: &Overtake) -> Result<Reply, BaseError> {
    let due = change.indexes().waiting_index().due_outside(&command.bursts, change.now());
    let due = Vec::from_iter(due.take(DUE_PER_ENTRY_MAX));
    process_due(change, due, DUE_PER_ENTRY_MAX)
}

fn process_due(change: &mut Change<'_>, due: Vec<Waiter>, mut budget: usize) -> Result<Reply, BaseError> {
    let runs = due.iter().filter_map(|waiter| if let Waiter::Run(run) = waiter { Some(*run) } else { None });
    change.prefetch_runs(runs)?;
    let occurrences = due.iter().filter(|waiter| matches!(waiter, Waiter::Occurrence(_)));
    change.prefetch_schedules(occurrences.map(|waiter| waiter.job()))?;
    let mut settled = Vec::new();
    for waiter in due {
        if budget == 0 {
            break;
        }
        match waiter {
            Waiter::Run(run) => {
                process_due_run(change, run)?;
                budget -= 1;
            }
            Waiter::Occurrence(job) => {
                let steps = occurrences::settle(change, job, budget)?;
                budget -= steps.min(budget);
                settled.extend((steps > 0).then_some(job));
            }
        }
    }
    settled.sort_unstable();
    settled.into_iter().try_for_each(|job| occurrences::skip_outdated_runs(change, job))?;
    Ok(Reply::Done)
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
