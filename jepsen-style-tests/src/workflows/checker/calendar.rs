//! Rules H1 and H2: a job that is due every second runs exactly in those seconds that its calendar allowed at the time.

use std::collections::{BTreeMap, BTreeSet};

use super::scripts::{Event, Timeline};
use crate::checker::{Finding, WallTime};
use crate::workflows::script::Change;

/// A revision that lasts less than this may be replaced before the leader has planned with it. Its occurrences then follow
/// a later revision.
const PLANNED_WITHIN_MS: i64 = 400;

#[derive(Debug, Default)]
pub(super) struct CalendarFindings {
    pub(super) revisions: Finding,
    pub(super) occurrences: Finding,
}

/// All runs that were due up to `finished_until` have finished. Later ones may have been cancelled.
pub(super) fn check(timeline: &Timeline<'_>, finished_until: i64, findings: &mut CalendarFindings) {
    let (mut edits, mut submitted) = (Vec::new(), finished_until);
    let mut runs: BTreeMap<i64, BTreeSet<&str>> = BTreeMap::new();
    for (logged, event) in &timeline.events {
        match *event {
            Event::Request(_, Change::SetCalendar { is_working }) => edits.push((logged.at, *is_working)),
            Event::Request(_, Change::SubmitCron) => submitted = logged.at,
            Event::Start { run, due, .. } => _ = runs.entry(due).or_default().insert(run),
            Event::Request(..) | Event::End { .. } => {}
        }
    }
    // An edit applies only to the occurrences that are later than it.
    let is_working =
        |time: i64| edits.iter().rfind(|(at, _)| *at < time).is_some_and(|(_, is_working)| *is_working);
    let is_certain = |time: i64| {
        let since = edits.iter().rfind(|(at, _)| *at < time).map_or(submitted, |(at, _)| submitted.max(*at));
        edits.iter().find(|(at, _)| *at >= time).is_none_or(|(until, _)| until - since >= PLANNED_WITHIN_MS)
    };
    let task = timeline.task;
    findings.revisions.count("edits", edits.len());
    for (&due, ids) in &runs {
        findings.revisions.checked(1);
        if due % 1_000 != 0 || due <= submitted || (is_certain(due) && !is_working(due)) {
            findings
                .revisions
                .violation(format!("{task}: {ids:?} ran for {}, which is no occurrence", WallTime(due)));
        }
        if ids.len() > 1 {
            findings.occurrences.violation(format!("{task}: {} has the runs {ids:?}", WallTime(due)));
        }
    }
    for time in (submitted / 1_000 + 1..=finished_until / 1_000).map(|second| second * 1_000) {
        findings.occurrences.checked(1);
        findings.revisions.count("seconds left out", usize::from(!is_working(time)));
        if is_certain(time) && is_working(time) && !runs.contains_key(&time) {
            findings.occurrences.violation(format!("{task}: {} was never dispatched", WallTime(time)));
        }
    }
}
