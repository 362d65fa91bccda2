//! Rules K1 and K5: every occurrence of a schedule is planned once, and either runs once or is skipped by the
//! job's policy. A leader change loses none, and no run exists outside the schedule. The checker computes the
//! expected occurrences itself; see `calendar`.
//!
//! Occurrences that are due when a job is cancelled or replaced also need a final state. The final states
//! come from the executions and the model. If the job's run history was read at the end, it must contain each
//! of them.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;

use serde_json::Value;

use super::analysis::Analysis;
use super::calendar::{cron_occurrences, first_occurrence, interval_occurrences, never_fires};
use super::command::{JobPlan, JobType, SkippedRange, Spec};
use super::finding::Finding;
use super::operation::{OperationResult, RunHistoryPage};
use super::reply::CancelResult;
use super::trace::{JobTrace, Suspension};
use super::values::{Id, WallTime};

/// How far beyond the end of a revision its plans are checked.
const HORIZON_MS: i64 = 3600 * 1000;

/// One revision of a recurring job, and the range of state machine time in which it applies.
struct RevisionPeriod<'a> {
    id: Id,
    number: u64,
    spec: &'a Spec,
    previous: Option<&'a Spec>,
    from_index: u64,
    from: i64,
    /// The time at which the next revision or a cancel ends the period, or the end of the log.
    to: i64,
    /// Ticks before this index belong to the period. A tick at this index may follow the command that ended
    /// it.
    to_index: u64,
    /// True if the period was ended by a cancel, a delete, another revision or a suspend without a resume.
    /// False if it lasts to the end of the log.
    was_ended: bool,
    /// The time of the last resume.
    resumed: i64,
}

/// The time within which a new leader plans the existing jobs.
const PLANNING_MS: i64 = 2_000;

pub(super) fn evaluate_cron(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for period in periods(analysis, JobType::Cron) {
        let expression = period.spec.expression.as_deref().unwrap_or_default();
        if never_fires(expression) {
            finding.violation(format!("{} was accepted, although {expression:?} never fires", period.id));
        }
        let zone = period.spec.zone.as_deref().unwrap_or_default();
        let job = &analysis.trace.jobs[&period.id];
        let planned_to = job.plans.iter().flat_map(|(_, plan)| plan.occurrences.iter().map(|at| at.0)).max();
        let until = planned_to.unwrap_or(period.to).min(period.to.saturating_add(HORIZON_MS)).max(period.to);
        match cron_occurrences(expression, zone, period.from, until) {
            Err(why) => finding.doubt(format!("{}: the checker does not support {why}", period.id)),
            Ok(occurrences) => {
                check_plans(&mut finding, &period, job, &occurrences);
                let required = required(analysis, &mut finding, &period, &occurrences, Some(job));
                check_outcomes(analysis, &mut finding, &period, &occurrences, required);
            }
        }
    }
    finding
}

/// Returns how many occurrences must have an outcome: those up to the period's last tick or, if a command
/// ended the period, those that were due then. Cron occurrences need a leader to plan them. If no leader
/// could do so before the job ended, they are exempt.
fn required(
    analysis: &Analysis<'_>,
    finding: &mut Finding,
    period: &RevisionPeriod<'_>,
    occurrences: &[i64],
    planned: Option<&JobTrace>,
) -> usize {
    let ticks = analysis.trace.ticks.iter().filter(|(index, _)| *index < period.to_index);
    let ticked_to = ticks.map(|(_, now)| *now).max().unwrap_or(i64::MIN).min(period.to);
    let due_to = if period.was_ended { period.to } else { ticked_to };
    let due = occurrences.partition_point(|at| *at <= due_to);
    let Some(job) = planned.filter(|_| period.was_ended) else { return due };
    let plans =
        job.plans.iter().filter(|(index, plan)| *index < period.to_index && plan.revision == period.number);
    let ends = plans.filter_map(|(index, plan)| plan_end(*index, plan, &job.suspensions));
    let planned_to = ends.max().unwrap_or(i64::MIN);
    // A resumed job must also wait for its plan.
    let planning_deadline =
        term_start(analysis, period.to_index).max(period.resumed).saturating_add(PLANNING_MS);
    let excused = |at: i64| at > planned_to && (at > ticked_to || period.to <= planning_deadline);
    let required = occurrences[..due].partition_point(|at| !excused(*at));
    finding.count("not planned when the job ended", due - required);
    required
}

/// Returns the last time that the plan at `index` covers. A later suspension discards the rest of the plan.
fn plan_end(index: u64, plan: &JobPlan, suspensions: &[Suspension]) -> Option<i64> {
    let ranges = [plan.skipped, plan.suspended].into_iter().flatten();
    let last = plan.occurrences.iter().copied().chain(ranges.map(|range| range.last)).max()?;
    let later = suspensions.iter().filter(|it| it.from.index >= index);
    Some(later.map(|it| it.from.at).fold(last.0, i64::min))
}

/// Returns the cluster time at which the term of the entry at `index` started.
fn term_start(analysis: &Analysis<'_>, index: u64) -> i64 {
    let mut before = analysis.log.entries.range(..=index).rev();
    let Some(term) = before.next().map(|(_, entry)| entry.term) else { return i64::MIN };
    let of_term = before.take_while(|(_, entry)| entry.term == term);
    of_term.filter_map(|(_, entry)| entry.at).map(|at| at.0).min().unwrap_or(i64::MAX)
}

/// Checks that a count of n gives n evenly spaced occurrences besides the uncounted skips, and that a job without a count never stops.
pub(super) fn evaluate_repeat(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for period in periods(analysis, JobType::Repeat) {
        let is_level_17 = analysis.trace.level_17_from.is_some_and(|index| index <= period.from_index);
        let model = &analysis.replay.model;
        let first = model.kept_occurrences.get(&(period.id, period.number)).copied();
        let first =
            first.unwrap_or_else(|| first_occurrence(period.spec, period.previous, period.from, is_level_17));
        let every = period.spec.interval_ms.map_or(0, |duration| duration.0);
        let mut occurrences = interval_occurrences(first, every, period.to);
        let mut left = period.spec.repeats().unwrap_or(u64::MAX);
        let is_within_count = |at: &&i64| {
            let is_left = left > 0;
            left = left.saturating_sub(u64::from(!model.uncounted.contains(&(period.id, **at))));
            is_left
        };
        let within_count = occurrences.iter().take_while(is_within_count).count();
        // Without a complete replay, further skips may have extended the schedule.
        if analysis.replay.is_complete() {
            occurrences.truncate(within_count);
        }
        let required = required(analysis, &mut finding, &period, &occurrences[..within_count], None);
        check_outcomes(analysis, &mut finding, &period, &occurrences, required);
    }
    finding
}

fn periods<'a>(analysis: &'a Analysis<'_>, job_type: JobType) -> Vec<RevisionPeriod<'a>> {
    let mut periods = Vec::new();
    let (last_index, last_now) = analysis.trace.ticks.last().copied().unwrap_or((0, i64::MIN));
    for (id, job) in &analysis.trace.jobs {
        for (i, (index, from, spec)) in job.revisions.iter().enumerate() {
            if spec.job_type != job_type {
                continue;
            }
            let replaced = job.revisions.get(i + 1).map(|(index, at, _)| (*index, *at));
            let cancelled = analysis.trace.cancels.iter().find_map(|cancel| match cancel.result {
                CancelResult::Cancelled(of) | CancelResult::CancelRequested(of) => {
                    (of == *id && cancel.index >= *index).then_some((cancel.index, cancel.at))
                }
                CancelResult::AlreadyFinished { .. } | CancelResult::NotFound => None,
            });
            // A delete discards the due occurrences, so only those up to the previous tick have an outcome.
            let deleted = job.deleted.map(|(index, at)| {
                let seen = analysis.trace.ticks.partition_point(|(tick, _)| *tick < index);
                (index, analysis.trace.ticks[..seen].last().map_or(at, |(_, now)| at.min(*now)))
            });
            let ended = replaced.into_iter().chain(cancelled).chain(deleted).min();
            let (to_index, to) = ended.unwrap_or((last_index + 1, last_now));
            // If the period ended during a suspension, no occurrence after the suspend was planned.
            let over = |suspension: &&Suspension| {
                suspension.from.index <= to_index
                    && suspension.to.is_none_or(|resumed| resumed.index > to_index)
            };
            let suspended = job
                .suspensions
                .iter()
                .find(over)
                .map(|suspension| (suspension.from.index, suspension.from.at));
            let ended = ended.into_iter().chain(suspended).min();
            let (to_index, to) = ended.unwrap_or((to_index, to));
            // A resume can share its entry with the command that ends the period, which leaves no time for a plan.
            let resumed = job
                .suspensions
                .iter()
                .filter_map(|suspension| suspension.to)
                .filter(|position| position.index <= to_index);
            let resumed = resumed.map(|position| position.at).max().unwrap_or(i64::MIN);
            let (number, was_ended) = (i as u64 + 1, ended.is_some());
            periods.push(RevisionPeriod {
                id: *id,
                number,
                spec,
                previous: job.revisions[..i].last().map(|(_, _, spec)| &**spec),
                from_index: *index,
                from: *from,
                to,
                to_index,
                was_ended,
                resumed,
            });
        }
    }
    periods
}

/// Checks that the accepted plans together match the schedule, with no gap, no duplicate and no occurrence of
/// an old revision.
fn check_plans(finding: &mut Finding, period: &RevisionPeriod<'_>, job: &JobTrace, occurrences: &[i64]) {
    let mut last = period.from;
    let mut rest = occurrences.iter().copied().peekable();
    for (index, plan) in &job.plans {
        if plan.revision != period.number || plan.after.0 != last && plan.resumed.is_none() {
            // The plan was rejected or belongs to another revision.
            continue;
        }
        if plan.resumed.is_some() {
            // Occurrences that were planned before the suspension are planned again.
            let after = plan.after.0;
            rest = occurrences[occurrences.partition_point(|at| *at <= after)..].iter().copied().peekable();
            last = after;
        }
        if let Some(range) = plan.suspended {
            last = check_skipped_range(finding, period, *index, range, &mut rest);
        }
        if let Some(range) = plan.skipped {
            last = check_skipped_range(finding, period, *index, range, &mut rest);
        }
        for at in &plan.occurrences {
            last = at.0;
            let Some(expected) = rest.next() else { continue };
            finding.count("planned occurrences", 1);
            if at.0 != expected {
                finding.violation(format!(
                    "index {index}: {} planned {at}, but its schedule has {}",
                    period.id,
                    WallTime(expected)
                ));
                return;
            }
        }
    }
}

/// Checks that a skipped range counts as many occurrences as the schedule has in it. Returns the end of the
/// range.
fn check_skipped_range(
    finding: &mut Finding,
    period: &RevisionPeriod<'_>,
    index: u64,
    range: SkippedRange,
    rest: &mut Peekable<impl Iterator<Item = i64>>,
) -> i64 {
    let mut count = 0;
    while rest.next_if(|at| *at <= range.last.0).is_some() {
        count += 1;
    }
    if count != range.count {
        finding.violation(format!(
            "index {index}: the plan of {} skips {} occurrences up to {}, but the schedule has {count}",
            period.id, range.count, range.last
        ));
    }
    range.last.0
}

fn check_outcomes(
    analysis: &Analysis<'_>,
    finding: &mut Finding,
    period: &RevisionPeriod<'_>,
    occurrences: &[i64],
    required: usize,
) {
    let job = &analysis.trace.jobs[&period.id];
    let mut runs: BTreeMap<i64, BTreeSet<u64>> = BTreeMap::new();
    for execution in analysis.trace.of_job(period.id) {
        runs.entry(execution.due).or_default().insert(execution.run.number);
    }
    let alone = job.revisions.len() == 1 && job.retried.is_empty();
    if alone {
        let all: BTreeSet<i64> = occurrences.iter().copied().collect();
        for (due, numbers) in &runs {
            if !all.contains(due) && *due <= period.to {
                finding.violation(format!(
                    "{} ran for {}, which its schedule does not have",
                    period.id,
                    WallTime(*due)
                ));
            }
            if numbers.len() > 1 {
                finding.violation(format!(
                    "{} has the runs {numbers:?} for the single occurrence {}",
                    period.id,
                    WallTime(*due)
                ));
            }
        }
    }
    let skipped = analysis.replay.model.settled(period.id);
    let run_history = run_history(analysis, period);
    for due in &occurrences[..required] {
        finding.checked(1);
        finding.count("occurrences", 1);
        if let Some(run_history) = run_history {
            finding.count("looked up in the run history", 1);
            if !run_history.rows.iter().any(|row| row.covers(*due)) {
                finding.violation(format!(
                    "{}: the occurrence {} is not in the run history",
                    period.id,
                    WallTime(*due)
                ));
                continue;
            }
        }
        if runs.contains_key(due) {
            finding.count("ran", 1);
            continue;
        }
        match skipped.iter().find(|settled| settled.covers(*due)) {
            Some(settled) => finding.count(settled.name(), 1),
            None if analysis.replay.is_complete() => {
                finding.violation(format!("{}: the occurrence {} has no outcome", period.id, WallTime(*due)));
            }
            None => finding.count("not checked because the replay ended early", 1),
        }
    }
    if !analysis.replay.is_complete() {
        finding.doubt("the replay ended early, so the skipped occurrences are unknown");
    }
}

/// Returns the job's run history, if it was read in a single page after all runs had finished.
fn run_history<'a>(analysis: &'a Analysis<'_>, period: &RevisionPeriod<'_>) -> Option<&'a RunHistoryPage> {
    let drained = analysis.evidence.info.drained_ns;
    let id = period.id.to_string();
    let reads = analysis.operations.iter().filter(|read| read.invoked >= drained);
    let mut of_job = reads.filter(|read| read.arguments.get("job_id").and_then(Value::as_str) == Some(&id));
    of_job.find_map(|read| match &read.result {
        OperationResult::RunHistoryPage(run_history) if run_history.is_complete => Some(run_history),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::super::trace::LogPosition;
    use super::*;

    #[test]
    fn only_a_later_suspension_shortens_a_plan() {
        let plan = JobPlan {
            job: "1.0".parse().unwrap(),
            revision: 1,
            after: WallTime(0),
            resumed: None,
            suspended: None,
            skipped: None,
            occurrences: vec![WallTime(1_000), WallTime(2_000), WallTime(3_000)],
            ended: false,
        };
        let end_after_suspension = |index, at| {
            let from = LogPosition { index, at, dispatched: 0 };
            plan_end(10, &plan, &[Suspension { from, to: None, manual_runs: Vec::new() }])
        };
        assert_eq!(end_after_suspension(11, 1_500), Some(1_500));
        assert_eq!(end_after_suspension(11, 3_500), Some(3_000));
        assert_eq!(end_after_suspension(9, 500), Some(3_000));
    }
}
