//! The invariants of periodic jobs: their recurrence and the occurrences that they have settled.

use std::collections::BTreeSet;

use raftsman_domain::{JobId, RunId, Schedule, Timestamp};

use super::{AllRows, Violation};
use crate::schema::limits::PLAN_AHEAD_MAX;
use crate::schema::row::{FinalState, JobRow, PeriodicRow, Recurrence};
use crate::tables::state::Tables;

pub(super) fn periodic_rows_count_their_runs(rows: &AllRows, violations: &mut Vec<Violation>) {
    for id in rows.jobs.keys() {
        let counted = rows.active_runs_of(*id).filter(|(_, active)| active.periodic).count();
        let all = rows.active_runs_of(*id).count();
        let Some(periodic) = rows.periodic.get(id) else {
            let newest = rows.jobs[id].next_number.checked_sub(1);
            if rows.active_runs_of(*id).any(|(run, _)| Some(run.number) != newest) {
                violations
                    .push(Violation::Job(*id, "it has no periodic row, but an older run is active".into()));
            }
            if counted > 0 || all > 1 {
                let text =
                    format!("it has no periodic row, but {all} active runs, {counted} of them periodic");
                violations.push(Violation::Job(*id, text));
            }
            continue;
        };
        if (counted, all) != (periodic.active_runs as usize, periodic.active_runs as usize) {
            let text = format!(
                "its periodic row counts {} active runs, but it has {all}, {counted} of them periodic",
                periodic.active_runs
            );
            violations.push(Violation::Job(*id, text));
        }
        if periodic.active_runs == 0 && periodic.is_exhausted() {
            violations.push(Violation::Job(*id, "it has no occurrences left but has not finished".into()));
        }
        let job = rows.jobs.get(id);
        if job.is_some_and(|job| job.schedule_revision != periodic.revision) {
            violations.push(Violation::Job(*id, "its periodic row follows an outdated schedule".into()));
        }
        if job.is_some_and(|job| job.spec.node_group != periodic.node_group) {
            violations.push(Violation::Job(*id, "its periodic row has a different node group".into()));
        }
        if !periodic.is_exhausted()
            && job.is_some_and(|job| job.spec.is_on_demand() != periodic.extension.on_demand)
        {
            violations.push(Violation::Job(*id, "its periodic row disagrees about running on demand".into()));
        }
        if !periodic.is_exhausted()
            && job.is_some_and(|job| job.spec.extension.fixed_delay != periodic.extension.fixed_delay)
        {
            violations.push(Violation::Job(*id, "its periodic row disagrees about its fixed delay".into()));
        }
        recurrence_is_consistent(*id, periodic, violations);
    }
}

/// Every plan has the current revision of its calendar, or its job is queued for replanning. A suspended job has no plan.
pub(super) fn plans_follow_their_calendars(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let queued: BTreeSet<JobId> = tables.indexes().needs_plan().collect();
    for (id, row) in &rows.periodic {
        let (Recurrence::Planned { .. }, Some(job)) = (&row.recurrence, rows.jobs.get(id)) else { continue };
        let planned_with = row.extension.calendar_revision;
        let problem = match row.extension.calendar.as_ref().map(|name| rows.calendars.get(name)) {
            _ if row.extension.calendar != job.spec.extension.calendar => "its plan follows another calendar",
            Some(None) => "its calendar does not exist",
            Some(Some(calendar)) if planned_with > calendar.revision => "its plan is ahead of its calendar",
            Some(Some(calendar))
                if planned_with < calendar.revision && !row.suspended && !queued.contains(id) =>
            {
                "its plan follows an old revision of its calendar and is not queued for replanning"
            }
            Some(Some(_)) | None => continue,
        };
        violations.push(Violation::Job(*id, problem.into()));
    }
}

fn recurrence_is_consistent(id: JobId, row: &PeriodicRow, violations: &mut Vec<Violation>) {
    let problem = match &row.recurrence {
        Recurrence::Planned { ahead, ended, stalled } => {
            let times: Vec<Timestamp> = std::iter::once(row.settled).chain(ahead.iter().copied()).collect();
            match () {
                () if times.windows(2).any(|pair| pair[0] >= pair[1]) => "its look-ahead is out of order",
                () if ahead.len() > PLAN_AHEAD_MAX => "its look-ahead is too long",
                () if *ended && *stalled => "its plan is stalled although the schedule has ended",
                () => return,
            }
        }
        Recurrence::Grid { next, .. } if *next < row.settled => "its next occurrence is already settled",
        Recurrence::Grid { .. } | Recurrence::Stopped { .. } => return,
    };
    violations.push(Violation::Job(id, problem.into()));
}

/// The occurrences that one run or skipped range covers.
struct Settled {
    number: u64,
    /// The revision whose schedule produced them.
    revision: u32,
    first: Timestamp,
    last: Timestamp,
    count: u64,
}

/// Returns the occurrences of a job in the order of its run numbers. Manual runs are not occurrences.
fn settled_of(rows: &AllRows, job: JobId) -> Vec<Settled> {
    let active = rows.active_runs_of(job).filter(|(_, active)| !active.manual).map(|(run, active)| Settled {
        number: run.number,
        revision: active.schedule_revision,
        first: active.due,
        last: active.due,
        count: 1,
    });
    let ended = rows.history_of(job).filter(|(_, row)| !row.manual).map(|(run, row)| {
        let (last, count) = match row.final_state {
            FinalState::Skipped { last, count, .. } => (last, count),
            FinalState::Succeeded | FinalState::Failed | FinalState::Dead | FinalState::Cancelled => {
                (row.due, 1)
            }
        };
        Settled { number: run.number, revision: row.schedule_revision, first: row.due, last, count }
    });
    let mut settled: Vec<Settled> = active.chain(ended).collect();
    settled.sort_by_key(|settled| settled.number);
    settled
}

/// No occurrence has two final states, none is settled before an earlier one, and a repeat schedule has no
/// gaps.
pub(super) fn occurrences_are_settled_once_and_in_order(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (id, job) in &rows.jobs {
        let settled = settled_of(rows, *id);
        for pair in settled.windows(2) {
            let [a, b] = pair else { continue };
            if (a.revision, a.last) >= (b.revision, b.first) {
                let text = format!("occurrence {} of run {} was already settled", b.first, b.number);
                violations.push(Violation::Job(*id, text));
            }
        }
        if let Some(row) = rows.periodic.get(id)
            && let Some(last) = settled.last().filter(|last| last.revision == row.revision)
            && are_manual(rows, *id, last.number + 1..row.next_number)
            && last.last != row.settled
        {
            let text =
                format!("it is settled up to {}, but its last occurrence is at {}", row.settled, last.last);
            violations.push(Violation::Job(*id, text));
        }
        if job.spec.extension.fixed_delay {
            fixed_delay_is_kept(*id, job, &settled, rows, violations);
        } else {
            repeat_schedule_has_no_gap(*id, job, &settled, rows, violations);
        }
    }
}

/// Whether all of these run numbers are manual runs. If so, the occurrences on either side are adjacent, with
/// none purged between them.
fn are_manual(rows: &AllRows, job: JobId, mut numbers: std::ops::Range<u64>) -> bool {
    numbers.all(|number| {
        let run = RunId { job, number };
        let active = rows.active.get(&run).is_some_and(|active| active.manual);
        active || rows.history.get(&run).is_some_and(|row| row.manual)
    })
}

/// Each occurrence, including the pending one, is at least one interval after the end of the run before it.
fn fixed_delay_is_kept(
    id: JobId,
    job: &JobRow,
    settled: &[Settled],
    rows: &AllRows,
    violations: &mut Vec<Violation>,
) {
    let Schedule::Repeat(repeat) = &job.spec.schedule else { return };
    let newest = settled.iter().filter(|one| one.revision == job.schedule_revision);
    let pending = rows.periodic.get(&id).and_then(|row| Some((row.next_number, row.next_scheduled_time()?)));
    for (number, time) in newest.map(|one| (one.number, one.first)).chain(pending) {
        let Some(previous) = number.checked_sub(1).map(|number| RunId { job: id, number }) else { continue };
        let ended = rows.history.get(&previous).filter(|row| row.schedule_revision == job.schedule_revision);
        if rows.active.contains_key(&previous) || ended.is_some_and(|row| time < row.ended + repeat.interval)
        {
            let text = format!("occurrence {time} does not keep the fixed delay after run {previous}");
            violations.push(Violation::Job(id, text));
        }
    }
}

fn repeat_schedule_has_no_gap(
    id: JobId,
    job: &JobRow,
    settled: &[Settled],
    rows: &AllRows,
    violations: &mut Vec<Violation>,
) {
    let Schedule::Repeat(repeat) = &job.spec.schedule else { return };
    let newest: Vec<&Settled> = settled.iter().filter(|one| one.revision == job.schedule_revision).collect();
    for one in &newest {
        let steps = one.last.since(one.first).get() / repeat.interval.get().max(1);
        if steps + 1 != one.count {
            let text =
                format!("the range of run {} has {} occurrences, not {}", one.number, steps + 1, one.count);
            violations.push(Violation::Job(id, text));
        }
    }
    for pair in newest.windows(2) {
        let [a, b] = pair else { continue };
        let adjacent = are_manual(rows, id, a.number + 1..b.number);
        if adjacent && a.last + repeat.interval != b.first {
            violations.push(Violation::Job(
                id,
                format!("an occurrence between {} and {} has no final state", a.last, b.first),
            ));
        }
    }
    if let (Some(last), Some(row)) = (newest.last(), rows.periodic.get(&id))
        && are_manual(rows, id, last.number + 1..row.next_number)
        && let Recurrence::Grid { next, .. } = &row.recurrence
        && last.last + repeat.interval != *next
    {
        violations.push(Violation::Job(
            id,
            format!("the occurrence after {} is {next}, which does not match the interval", last.last),
        ));
    }
}
