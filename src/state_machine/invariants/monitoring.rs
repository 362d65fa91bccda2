//! The invariants of alarms, counters and statistics.

use std::collections::BTreeMap;

use raftsman_domain::{AlarmRule, NodeGroup};

use super::runs::dispatched_executions;
use super::{AllRows, Violation};
use crate::lifecycle::end::count_final_state;
use crate::schema::limits::{
    ALARM_QUEUE_MAX, ALARM_QUEUE_PER_ALARM_MAX, ALARM_SUBJECTS_MAX, ALARM_SUBJECTS_RESERVED,
    ALARM_TARGETS_MAX,
};
use crate::schema::row::{FinalState, GroupRow};
use crate::schema::stats::{MINUTE, minute_of};
use crate::schema::target::TARGETS_MAX;
use crate::tables::state::Tables;

pub(super) fn alarms_are_bounded_and_consistent(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut subjects = BTreeMap::<AlarmRule, usize>::new();
    for ((rule, subject), row) in &rows.alarms {
        *subjects.entry(*rule).or_default() += 1;
        let reserved = if rule.is_about_jobs() { ALARM_SUBJECTS_RESERVED } else { 0 };
        let problem = match () {
            () if row.seen < row.raised => "it was seen before it was raised",
            () if row.recovered.is_some_and(|at| at < row.raised) => "it recovered before it was raised",
            () if row.notified.len() > ALARM_TARGETS_MAX + TARGETS_MAX => {
                "it records too many notified targets"
            }
            () if subjects[rule] > ALARM_SUBJECTS_MAX + reserved => "its rule has too many subjects",
            _ => continue,
        };
        violations.push(Violation::Alarm(*rule, subject.clone(), problem));
    }
}

pub(super) fn alarm_queue_is_bounded_and_counted(
    tables: &Tables,
    rows: &AllRows,
    violations: &mut Vec<Violation>,
) {
    let (counted, are) =
        (tables.meta().extension.queued_alarms, rows.queued_alarms.values().flatten().count());
    if counted as usize != are || are > ALARM_QUEUE_MAX {
        violations.push(Violation::AlarmQueue(counted, are));
    }
    for ((rule, subject), occasions) in &rows.queued_alarms {
        let problem = match () {
            () if occasions.len() > ALARM_QUEUE_PER_ALARM_MAX => "it has too many queued occasions",
            () if occasions.iter().any(|row| row.is_raised()) => "a queued occasion is still raised",
            () => continue,
        };
        violations.push(Violation::Alarm(*rule, subject.clone(), problem));
    }
}

/// Runs are purged but counters are not reset, so a counter may exceed the total of the remaining runs but
/// must never be below it.
pub(super) fn counters_cover_retained_runs(rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut shown = BTreeMap::<NodeGroup, GroupRow>::new();
    for (group, _, run) in rows.ended() {
        let Some(row) = rows.history.get(run) else { continue };
        let group = shown.entry(group.clone()).or_default();
        count_final_state(group, row.final_state);
        let has_steps = row.extension.workflow.is_some();
        group.exe_success +=
            u64::from(row.final_state == FinalState::Succeeded && !has_steps && row.executions > 0);
        group.dispatched += u64::from(dispatched_executions(row.executions, &row.attempts, has_steps));
        group.retried += u64::from(row.retries);
        group.reclaimed += u64::from(row.reclaims);
    }
    for active in rows.active.values() {
        let group = shown.entry(active.node_group.clone()).or_default();
        let is_parent = active.parent_state().is_some();
        group.dispatched += u64::from(dispatched_executions(active.executions, &active.attempts, is_parent));
        group.retried += u64::from(active.retries);
        group.reclaimed += u64::from(active.reclaims);
    }
    for (name, shown) in shown {
        let counted = rows.groups.get(&name).copied().unwrap_or_default();
        let pairs = [
            ("dispatched", counted.dispatched, shown.dispatched),
            ("succeeded", counted.succeeded, shown.succeeded),
            ("failed", counted.failed, shown.failed),
            ("dead", counted.dead, shown.dead),
            ("cancelled", counted.cancelled, shown.cancelled),
            ("skipped", counted.skipped, shown.skipped),
            ("retried", counted.retried, shown.retried),
            ("reclaimed", counted.reclaimed, shown.reclaimed),
            ("executed with success", counted.exe_success, shown.exe_success),
        ];
        let below = pairs.into_iter().filter(|(_, counted, shown)| counted < shown);
        violations
            .extend(below.map(|(detail, is, shown)| Violation::Counter(name.clone(), detail, is, shown)));
    }
}

pub(super) fn stats_rows_are_counted_and_aligned(
    tables: &Tables,
    rows: &AllRows,
    violations: &mut Vec<Violation>,
) {
    let (counted, are) = (tables.meta().stats_rows, rows.stats.len() as u64);
    if counted != are {
        violations.push(Violation::StatsRows(counted, are));
    }
    for (group, then) in &rows.sampled {
        let now = rows.groups.get(group).copied().unwrap_or_default();
        if (GroupRow { extension: now.extension, ..now.since(then).plus(then) }) != now {
            violations.push(Violation::Sampled(group.clone()));
        }
    }
    let last = tables.meta().now + MINUTE;
    let report = rows.stats.iter().filter(|(minute, _)| *minute != minute_of(*minute) || *minute > last);
    violations.extend(report.map(|(_, key)| Violation::StatsMinute(format!("{key:?}"))));
}
