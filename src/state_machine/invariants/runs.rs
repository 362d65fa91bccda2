//! The invariants of runs: their states, their executions and their retries.

use std::collections::BTreeMap;

use raftsman_domain::{Action, SessionId};

use super::{AllRows, Violation};
use crate::schema::limits::ATTEMPTS_RETAINED;
use crate::schema::row::{ActiveState, Attempt, AttemptEnd};

/// A run is not both active and finished, its job exists, and its number was assigned. The type of an active
/// run already ensures that it has exactly one state.
pub(super) fn runs_are_active_or_finished(rows: &AllRows, violations: &mut Vec<Violation>) {
    for run in rows.active.keys().filter(|run| rows.history.contains_key(run)) {
        violations.push(Violation::ActiveAndFinished(*run));
    }
    for run in rows.active.keys().chain(rows.history.keys()) {
        let next = match (rows.periodic.get(&run.job), rows.jobs.get(&run.job)) {
            (Some(periodic), Some(_)) => periodic.next_number,
            (None, Some(job)) => job.next_number,
            (_, None) if rows.deleted.contains_key(&run.job) && rows.history.contains_key(run) => continue,
            (_, None) => {
                violations.push(Violation::Run(*run, "its job is unknown".into()));
                continue;
            }
        };
        if run.number >= next {
            violations.push(Violation::Run(
                *run,
                format!("its number has not been assigned yet; the next number is {next}"),
            ));
        }
    }
}

/// Returns the number of executions that did not end in a retry, a reclaim or an interruption. Interruptions
/// are counted from the retained attempts. If attempts may have been dropped, the result is capped at `cap`.
fn unexplained_executions(executions: u32, counted: u32, attempts: &[Attempt], cap: i64) -> i64 {
    let interrupted = attempts.iter().filter(|attempt| attempt.end == AttemptEnd::Interrupted).count();
    let unexplained =
        i64::from(executions) - i64::from(counted) - i64::try_from(interrupted).unwrap_or(i64::MAX);
    if attempts.len() < ATTEMPTS_RETAINED { unexplained } else { unexplained.min(cap) }
}

/// Returns the executions that a TaskTracker received. A run whose steps started without one counts that start instead.
pub(super) fn dispatched_executions(executions: u32, attempts: &[Attempt], has_steps: bool) -> u32 {
    executions - u32::from(has_steps && executions == 1 && attempts.is_empty())
}

/// Each execution is the current one, returned steps, or ended in a retry, a wait, a reclaim or an interruption. A push that
/// the TaskTracker returned does not count.
pub(super) fn runs_add_up(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let current = u32::from(active.execution().is_some());
        let is_parent = active.parent_state().is_some();
        let executions = dispatched_executions(active.executions, &active.attempts, is_parent);
        let (retries, reclaims) = (active.retries, active.reclaims);
        let success = AttemptEnd::Completed(Action::ExecuteSuccess);
        let returned_steps = is_parent && active.attempts.last().is_some_and(|last| last.end == success);
        let wanted = i64::from(current) + i64::from(returned_steps);
        if unexplained_executions(
            executions,
            retries + active.extension.free_retries + reclaims + active.extension.parks,
            &active.attempts,
            wanted,
        ) != wanted
        {
            let text = format!(
                "{executions} executions do not match {retries} retries, {reclaims} reclaims \
                 and {current} current"
            );
            violations.push(Violation::Run(*run, text));
        }
        if active.stop.is_some() && !active.is_in_flight() {
            violations
                .push(Violation::Run(*run, "it was asked to stop but is waiting for another attempt".into()));
        }
        let ended = usize::try_from(executions - current.min(executions)).unwrap_or(usize::MAX);
        if active.attempts.len() != ended.min(ATTEMPTS_RETAINED) {
            violations.push(Violation::Run(
                *run,
                format!("{} of {ended} attempts are retained", active.attempts.len()),
            ));
        }
    }
    for (run, row) in &rows.history {
        let last = unexplained_executions(
            row.executions,
            row.retries + row.extension.free_retries + row.reclaims + row.extension.parks,
            &row.attempts,
            1,
        );
        if !(0..=1).contains(&last) {
            violations.push(Violation::Run(*run, format!("{last} executions have no known end")));
        }
    }
}

pub(super) fn executing_runs_are_on_a_known_session(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let ActiveState::Executing { execution, session, tracker, .. } = &active.state else { continue };
        let row = rows.trackers.get(&(active.node_group.clone(), tracker.clone()));
        if !row.is_some_and(|row| row.is_online() != active.is_out_of_contact() && row.session == *session) {
            let state = if active.is_out_of_contact() { "offline" } else { "online" };
            let text =
                format!("execution {execution} is on {tracker}, which has no {state} session {session}");
            violations.push(Violation::Run(*run, text));
        }
    }
    let mut sessions = BTreeMap::<SessionId, u32>::new();
    for row in rows.trackers.values() {
        *sessions.entry(row.session).or_default() += 1;
    }
    for (session, _) in sessions.into_iter().filter(|(_, count)| *count > 1) {
        violations.push(Violation::IdRepeats(session.0));
    }
}

/// Only the end of an earlier run starts a queued retry.
pub(super) fn queued_retries_follow_an_active_run(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, _) in rows.active.iter().filter(|(_, active)| active.is_queued()) {
        if rows.active_runs_of(run.job).next().is_some_and(|(first, _)| first == run) {
            violations
                .push(Violation::Run(*run, "it is queued, but no earlier run of its job is active".into()));
        }
    }
}
