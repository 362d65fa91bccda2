//! Rules H1 and H2: a job that is due every second runs exactly in those seconds that its calendar allowed.
//!
//! An occurrence follows the revision that was current at its time. If the leader had not planned that far by then, as
//! after an outage, it follows the revision that was current when the leader did.

use std::collections::{BTreeMap, BTreeSet};

use super::scripts::{Event, Timeline};
use crate::checker::{Finding, WallTime};
use crate::workflows::script::Change;

#[derive(Debug, Default)]
pub(super) struct CalendarFindings {
    pub(super) revisions: Finding,
    pub(super) occurrences: Finding,
}

/// A plan under one revision of the calendar. The next edit voids its part that lies in the future.
struct PlannedPeriod {
    until: i64,
    is_working: bool,
    is_accepted: bool,
}

/// All runs that were due up to `finished_until` have finished. Later ones may have been cancelled.
pub(super) fn check(timeline: &Timeline<'_>, finished_until: i64, findings: &mut CalendarFindings) {
    let (mut edits, mut submitted) = (Vec::<(i64, bool)>::new(), finished_until);
    let mut periods: Vec<PlannedPeriod> = Vec::new();
    let mut runs: BTreeMap<i64, BTreeSet<&str>> = BTreeMap::new();
    for (logged, event) in &timeline.events {
        match *event {
            Event::Request(_, Change::SetCalendar { is_working }) => {
                // An edit that changes nothing is not a revision.
                if edits.last().is_none_or(|(_, before)| before != is_working) {
                    edits.push((logged.at, *is_working));
                    periods.iter_mut().for_each(|period| period.until = period.until.min(logged.at));
                }
            }
            Event::Plan { until, is_accepted } => {
                let is_working = edits.last().is_some_and(|(_, is_working)| *is_working);
                periods.push(PlannedPeriod { until, is_working, is_accepted });
            }
            Event::Request(_, Change::SubmitCron) => submitted = logged.at,
            Event::Start { run, due, .. } => _ = runs.entry(due).or_default().insert(run),
            Event::Request(..) | Event::End { .. } => {}
        }
    }
    let is_working = |time| is_working_time(time, &periods, &edits);
    let task = timeline.task;
    findings.revisions.count("edits", edits.len());
    for (&due, ids) in &runs {
        findings.revisions.checked(1);
        if due % 1_000 != 0 || due <= submitted || is_working(due) == Some(false) {
            findings
                .revisions
                .violation(format!("{task}: {ids:?} ran for {}, which is not an occurrence", WallTime(due)));
        }
        if ids.len() > 1 {
            findings.occurrences.violation(format!("{task}: {} has the runs {ids:?}", WallTime(due)));
        }
    }
    for time in (submitted / 1_000 + 1..=finished_until / 1_000).map(|second| second * 1_000) {
        findings.occurrences.checked(1);
        findings.revisions.count("seconds left out", usize::from(is_working(time) == Some(false)));
        findings.revisions.count("seconds with an uncertain plan", usize::from(is_working(time).is_none()));
        if is_working(time) == Some(true) && !runs.contains_key(&time) {
            findings.occurrences.violation(format!("{task}: {} was never dispatched", WallTime(time)));
        }
    }
}

/// Returns `None` if the result depends on whether a plan was accepted, and the log does not show that.
fn is_working_time(time: i64, periods: &[PlannedPeriod], edits: &[(i64, bool)]) -> Option<bool> {
    let covering = || periods.iter().filter(|period| time <= period.until);
    // An edit applies only to the occurrences that are later than it.
    let at_the_time = edits.iter().rfind(|(at, _)| *at < time).is_some_and(|(_, is_working)| *is_working);
    let is_working =
        covering().find(|period| period.is_accepted).map_or(at_the_time, |period| period.is_working);
    let mut doubtful = covering().take_while(|period| !period.is_accepted);
    doubtful.all(|period| period.is_working == is_working).then_some(is_working)
}
