//! Handles executions that end without a result because they are reclaimed or returned. The run becomes ready
//! again, or ends if it may not have another attempt.

use raftsman_domain::{RunId, SessionId, Timestamp};

use crate::ReadRows;
use crate::lifecycle::checkpoints::{at_most_once, parking};
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::gates::breakers;
use crate::lifecycle::start::overlap;
use crate::lifecycle::{revision, suspension};
use crate::schema::command::ReclaimReason;
use crate::schema::effect::Effect;
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::limits::ATTEMPTS_RETAINED;
use crate::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, FinalState, SkipReason, StopReason, TrackerRow,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

const TIMEOUT_IGNORED: &str = "did not stop after its run timeout";

/// Reclaims the current execution of a run, if it has one.
pub(crate) fn reclaim(change: &mut Change<'_>, run: RunId, reason: ReclaimReason) -> Result<(), BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(()) };
    let ActiveState::Executing { execution, session, since, .. } = live.state else { return Ok(()) };
    let mut live = ActiveRun::clone(&live);
    record_loss_on_neighbours(change, session)?;
    change.effect(Effect::Terminate { session, execution, run });
    change.count(&live.node_group, |group| group.reclaimed += 1)?;
    end_attempt(change, &mut live, AttemptEnd::Reclaimed(reason), String::new());
    live.reclaims += 1;
    if reason == ReclaimReason::TimedOut {
        breakers::on_failure(change, (run, &mut live), TIMEOUT_IGNORED)?;
    }
    let own_max = change.job(run.job)?.and_then(|job| job.spec.extension.reclaims_max);
    let reclaims_max = change.limits().reclaims_max.min(own_max.unwrap_or(u32::MAX));
    let dead = live.recent_reclaims() > reclaims_max;
    match live.stop {
        Some(StopReason::Cancel) => {
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Cancelled, "cancelled"))
        }
        Some(StopReason::Terminate) => {
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Failed, "terminated"))
        }
        None if live.extension.wait.is_some() && reason != ReclaimReason::TimedOut && !dead => {
            parking::park(change, run, live)
        }
        None if at_most_once::applies(change, run, &live)? => {
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Dead, ""))
        }
        None if live.superseded => end::end_run(
            change,
            run,
            live,
            RunEnd::without_result(FinalState::Failed, "a newer revision of the job came"),
        ),
        None if reason == ReclaimReason::TimedOut => {
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Dead, TIMEOUT_IGNORED))
        }
        None if dead => {
            let mut error = format!("reclaimed more than {reclaims_max} times");
            if Rule::ReclaimErrorsMentionNeighbours.applies_at(change.feature_level()) {
                error += describe_neighbours(change, session, since);
            }
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Dead, error))
        }
        None => make_ready(change, run, live),
    }
}

/// The TaskTrackers of a crashed process are replaced one after another. Without this record, a run of the last one would appear
/// to have been alone.
fn record_loss_on_neighbours(change: &mut Change<'_>, session: SessionId) -> Result<(), BaseError> {
    let (indexes, now) = (change.indexes(), Some(change.now()));
    let busy: Vec<_> = indexes.neighbours(session).filter(|other| indexes.executing_on(*other) > 0).collect();
    for neighbour in busy {
        if let Some((group, identity, row)) = change.online(neighbour)?
            && row.extension.neighbour_lost != now
        {
            let mut row = TrackerRow::clone(&row);
            row.extension.neighbour_lost = now;
            change.put_tracker(&group, &identity, row)?;
        }
    }
    Ok(())
}

/// Says whether the execution that started at `since` was alone. The indexes still show the state before this command.
fn describe_neighbours(change: &Change<'_>, session: SessionId, since: Timestamp) -> &'static str {
    let indexes = change.indexes();
    let tracker = indexes.tracker_of(session).map(|row| row.extension.clone()).unwrap_or_default();
    let is_alone = indexes.executing_on(session) == 1
        && indexes.neighbours(session).all(|other| indexes.executing_on(other) == 0)
        && tracker.neighbour_lost < Some(since);
    match (is_alone, tracker.process) {
        (false, _) => "; the last time it was not running alone, so another job may have crashed its process",
        (true, 0) => "; the last time it was running alone on its TaskTracker",
        (true, _) => "; the last time it was running alone in its process",
    }
}

/// Returns a run to its position in the ready queue. The execution counts as an attempt only if it `began`,
/// and never as a retry or a reclaim.
pub(crate) fn return_execution(change: &mut Change<'_>, run: RunId, began: bool) -> Result<(), BaseError> {
    let Some(live) = change.active_run(run)? else { return Ok(()) };
    if live.execution().is_none() {
        return Ok(());
    }
    let mut live = ActiveRun::clone(&live);
    // A mark or a wait proves that the execution has started, whatever its TaskTracker reports.
    let began = began || live.extension.at_most_once || live.extension.wait.is_some();
    if began {
        end_attempt(change, &mut live, AttemptEnd::Interrupted, String::new());
    } else {
        live.executions = live.executions.saturating_sub(1);
    }
    match live.stop {
        Some(StopReason::Cancel) => {
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Cancelled, "cancelled"))
        }
        Some(StopReason::Terminate) => {
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Failed, "terminated"))
        }
        None if live.extension.wait.is_some() => parking::park(change, run, live),
        None if began && at_most_once::applies(change, run, &live)? => {
            end::end_run(change, run, live, RunEnd::without_result(FinalState::Dead, ""))
        }
        None if live.superseded => {
            // A run that never started ends as if the replacement had found it waiting.
            let final_state = if live.executions == 0 && change.feature_level() >= COMPOSITION {
                FinalState::Skipped { reason: SkipReason::Superseded, last: live.due, count: 1 }
            } else {
                FinalState::Failed
            };
            let end = RunEnd::without_result(final_state, "a newer revision of the job came");
            end::end_run(change, run, live, end)
        }
        None => make_ready(change, run, live),
    }
}

fn make_ready(change: &mut Change<'_>, run: RunId, mut live: ActiveRun) -> Result<(), BaseError> {
    overlap::end_turn(change, run)?;
    live.reset_log();
    live.state = ActiveState::Ready { since: change.now() };
    if suspension::is_suspended(change, run.job, &live)? {
        return suspension::suspend_run(change, run, live);
    }
    revision::adopt_newest(change, run, &mut live)?;
    change.effect(Effect::Ready(live.node_group.clone()));
    change.put_active(run, live)
}

/// Records the current execution as a finished attempt.
pub(crate) fn end_attempt(change: &Change<'_>, live: &mut ActiveRun, end: AttemptEnd, error: String) {
    let ActiveState::Executing { execution, tracker, since, .. } = live.state.clone() else { return };
    let resent = false;
    if live.attempts.len() == ATTEMPTS_RETAINED {
        live.attempts.remove(0);
    }
    // Most runs have only one attempt, so do not over-allocate.
    live.attempts.reserve_exact(1);
    live.attempts.push(Attempt {
        execution,
        tracker,
        started: since,
        ended: change.now(),
        end,
        resent,
        error,
    });
}
