//! Finds the runs of a schedule that overlap a time range, with a bounded search from the newest run backwards.
//!
//! A busy node group can expire its history within minutes, so the job's run summary stands in for runs that are gone.

use std::collections::BTreeMap;

use raftsman_domain::presentation::error_line;
use raftsman_domain::{RunId, Timestamp};
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::schema::run_summary::RunSummaryRow;
use raftsman_state_machine::views::listing::upcoming::StoredSchedule;
use raftsman_state_machine::{BaseError, Order, Rows, RunState, RunView};

use super::{Window, executing_since};
use crate::services::job::views::{active_run_state, final_run_state, skip_reason};

/// The size of the first read. Most schedules have only a few runs in the range, and each further read is larger.
const FIRST_READ_RUNS: usize = 4;
/// The number of runs that the search examines. It matters only if the range has ended long ago.
const EXAMINED_MAX: usize = 500;
/// The number of failures in a row that carry their error, which bounds the size of a response.
const ERRORS_MAX: usize = 5;

pub(super) struct PastRuns {
    /// Oldest first.
    pub(super) runs: Vec<pb::TimelineRun>,
    /// Runs before this time may be missing.
    pub(super) omitted_before: Option<Timestamp>,
}

/// A run as a bar on the timeline.
#[derive(Default)]
struct Bar {
    state: pb::RunState,
    start: Timestamp,
    end: Option<Timestamp>,
    skipped: Option<(u64, pb::SkipReason)>,
    error_line: String,
    outcome_unknown: bool,
    retried_by: Option<u64>,
}

pub(super) fn past_runs(
    rows: &Rows<'_>,
    schedule: &StoredSchedule,
    summary: Option<&RunSummaryRow>,
    window: Window,
    runs_max: usize,
) -> Result<PastRuns, BaseError> {
    let mut bars = BTreeMap::new();
    let last_failure = summary.and_then(|summary| summary.last_failure).map(|run| run.number);
    for run in summary.iter().flat_map(|summary| summary.recent.iter().chain(&summary.last_failure)) {
        let (state, start) = (final_run_state(run.final_state), run.ended - run.duration.unwrap_or_default());
        let mut bar = Bar { state, start, end: Some(run.ended), ..Bar::default() };
        if let Some(summary) = summary
            && last_failure == Some(run.number)
        {
            bar.error_line = error_line(&summary.last_error);
        }
        bars.insert(run.number, bar);
    }
    let (mut after, mut examined, mut found) = (None, 0, 0);
    while found <= runs_max && examined < EXAMINED_MAX {
        let size = examined.max(FIRST_READ_RUNS).min(EXAMINED_MAX - examined);
        let page = rows.runs(schedule.id, Order::Newest, after, size)?;
        let mut has_reached_start = false;
        for run in &page.rows {
            let bar = Bar::of(run);
            has_reached_start = bar.ends_before(window);
            found += usize::from(bar.overlaps(window));
            bars.insert(run.id.number, bar);
        }
        (after, examined) = (page.next, examined + size);
        if has_reached_start || after.is_none() {
            break;
        }
    }
    // A run that has been active for long can be older than all those that were examined.
    if schedule.row.active_runs > 0 {
        bars.extend(
            rows.active_runs_of(schedule.id, runs_max)?.iter().map(|run| (run.id.number, Bar::of(run))),
        );
    }
    let mut omitted_before = first_gap(&bars, schedule.row.next_number, window);
    let mut shown: Vec<_> = bars.into_iter().filter(|(_, bar)| bar.overlaps(window)).collect();
    if shown.len() > runs_max {
        // Active runs are kept first, then the last failure, and then the newest.
        shown.sort_by_key(|(number, bar)| (bar.end.is_none(), last_failure == Some(*number), *number));
        let dropped =
            shown.drain(..shown.len() - runs_max).map(|(_, bar)| bar.end.unwrap_or(bar.start)).max();
        omitted_before = omitted_before.max(dropped.map(|last| last + super::MILLISECOND));
        shown.sort_by_key(|(number, _)| *number);
    }
    for (_, bar) in shown.iter_mut().rev().filter(|(_, bar)| !bar.error_line.is_empty()).skip(ERRORS_MAX) {
        bar.error_line.clear();
    }
    let runs =
        shown.into_iter().map(|(number, bar)| bar.into_wire(RunId { job: schedule.id, number })).collect();
    Ok(PastRuns { runs, omitted_before: omitted_before.map(|time| time.min(window.to)) })
}

/// Returns the start of the oldest run in the unbroken series of newest runs, unless the series covers the range.
fn first_gap(bars: &BTreeMap<u64, Bar>, next_number: u64, window: Window) -> Option<Timestamp> {
    let (mut expected, mut start) = (next_number, None);
    for (number, bar) in bars.iter().rev() {
        if number + 1 != expected {
            break;
        }
        if bar.ends_before(window) {
            return None;
        }
        (expected, start) = (*number, Some(bar.start));
    }
    (expected > 0).then(|| start.unwrap_or(window.to)).filter(|start| *start > window.from)
}

impl Bar {
    fn of(run: &RunView) -> Bar {
        match &run.state {
            RunState::Active(run) => {
                let start = executing_since(run).unwrap_or(run.due);
                Bar { state: active_run_state(run), start, ..Bar::default() }
            }
            RunState::Ended(row) => {
                let state = final_run_state(row.final_state);
                if let FinalState::Skipped { reason, last, count } = row.final_state {
                    let skipped = Some((count, skip_reason(reason)));
                    return Bar { state, start: row.due, end: Some(last), skipped, ..Bar::default() };
                }
                let last_execution = row.attempts.last().map(|attempt| attempt.started);
                let start = row.extension.steps_started.or(last_execution).unwrap_or(row.due.min(row.ended));
                let has_failed = matches!(row.final_state, FinalState::Failed | FinalState::Dead);
                let error_line = if has_failed { error_line(row.whole_error()) } else { String::new() };
                let (outcome_unknown, retried_by) = (row.extension.outcome_unknown, row.extension.retried_by);
                Bar {
                    state,
                    start,
                    end: Some(row.ended),
                    skipped: None,
                    error_line,
                    outcome_unknown,
                    retried_by,
                }
            }
        }
    }

    fn ends_before(&self, window: Window) -> bool {
        self.end.is_some_and(|end| end < window.from)
    }

    fn overlaps(&self, window: Window) -> bool {
        self.start < window.to && !self.ends_before(window)
    }

    fn into_wire(self, id: RunId) -> pb::TimelineRun {
        let (skipped_count, skip_reason) = self.skipped.unwrap_or_default();
        pb::TimelineRun {
            run_id: id.to_string(),
            state: self.state.into(),
            start_time: Some(timestamp(self.start)),
            end_time: self.end.map(timestamp),
            skipped_count,
            skip_reason: skip_reason.into(),
            error_line: self.error_line,
            outcome_unknown: self.outcome_unknown,
            retried_by: self.retried_by.map(|number| RunId { number, ..id }.to_string()).unwrap_or_default(),
        }
    }
}
