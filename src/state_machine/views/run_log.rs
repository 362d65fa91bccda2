//! Builds the job log of a run from its stored lines and from the events in its row.

use std::collections::BTreeMap;
use std::ops::Bound;

use raftsman_domain::{Action, BizLogLevel, ExecutionId, Identity, JobId, Position, RunId, Timestamp};

use crate::rules::runs::{Order, RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, FinalState, HistoryRow, JobLogKind, LoggedOperation,
    Requester, Row, StopReason,
};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::views::listing::run_lines::LogMark;

/// The number of lines that a scan for short logs reads in one long log, or in those of other runs, before it seeks.
const SKIPPED_LINES_MAX: usize = 64;

/// A line of the job log, either stored or derived from a run's row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogView {
    pub at: Timestamp,
    pub run: RunId,
    pub execution: Option<ExecutionId>,
    pub tracker: Option<Identity>,
    /// The log position of a stored line. `None` for a derived line.
    pub position: Option<Position>,
    pub event: LogEvent,
}

/// The event that a job log line reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogEvent {
    Received,
    Sent,
    Ended(AttemptEnd, String),
    StopRequested(StopReason),
    FinalState(FinalState, String),
    Biz(BizLogLevel, String),
    BizDropped(u64),
    /// The result was delivered more than once, or arrived only when it was resent.
    Resent,
    /// A result that arrived after its execution had been reclaimed.
    Stale(Action),
    /// A user performed an operation on the job or the run.
    Operation(LoggedOperation, Requester),
}

impl Rows<'_> {
    /// Returns the whole job log of a run, oldest first. To read a part of it, use [`Rows::run_lines`].
    pub fn run_log(&self, id: RunId) -> Result<Vec<LogView>, BaseError> {
        let Some(run) = self.run(id)? else { return Ok(Vec::new()) };
        self.run_lines(&run, Order::Oldest, LogMark::default()).collect()
    }

    /// Returns the operations on a job itself, oldest first. For its runs, see [`Rows::run_log`].
    pub fn job_log(&self, job: JobId) -> Result<Vec<LogView>, BaseError> {
        self.stored_lines(RunId::of_whole(job), Order::Oldest, None).collect()
    }

    /// Returns the time before which stored lines may have been purged, because of their age or the size of the job log.
    pub fn job_log_start(&self) -> Result<Timestamp, BaseError> {
        let meta = self.meta();
        let by_age = meta.now - meta.limits.job_log_kept;
        // Purging by size leaves the log just below its limit.
        if meta.job_log_bytes < meta.limits.job_log_bytes_max / 10 * 9 {
            return Ok(by_age);
        }
        let key = |position| Key::LogAge(position, RunId::default());
        match self.scan(Bound::Included(&key(Position::MIN)), &key(Position::MAX)).next().transpose()? {
            Some((_, Row::LogAge(oldest))) => Ok(by_age.max(oldest.at)),
            Some(_) | None => Ok(meta.now),
        }
    }

    /// Returns the stored lines of those runs whose logs are short. The runs must be sorted by id. A seek costs more than
    /// reading a few lines, so the scan reads through the lines between two wanted runs unless there are many.
    pub(crate) fn short_logs(&self, mut runs: &[RunId]) -> Result<BTreeMap<RunId, Vec<LogView>>, BaseError> {
        let mut logs = BTreeMap::from_iter(runs.iter().map(|run| (*run, Vec::new())));
        'seek: while let [first, ..] = runs {
            let to = Key::JobLog(*runs.last().unwrap_or(first), Position::MAX);
            let mut others = 0;
            for row in self.scan(Bound::Included(&Key::JobLog(*first, Position::MIN)), &to) {
                let Some(line) = stored_line(row?) else { continue };
                runs = &runs[runs.partition_point(|run| *run < line.run)..];
                match logs.get_mut(&line.run) {
                    Some(log) if log.len() < SKIPPED_LINES_MAX => log.push(line),
                    Some(_) => {
                        logs.remove(&line.run);
                        runs = &runs[runs.partition_point(|run| *run <= line.run)..];
                        continue 'seek;
                    }
                    None if others < SKIPPED_LINES_MAX => others += 1,
                    None => continue 'seek,
                }
            }
            break;
        }
        Ok(logs)
    }
}

/// Converts a stored line. The caller fills in the TaskTracker from the run's attempts.
pub(crate) fn stored_line(row: (Key, Row)) -> Option<LogView> {
    let (Key::JobLog(run, position), Row::JobLog(row)) = row else { return None };
    let event = match row.kind {
        JobLogKind::Biz { level, text } => LogEvent::Biz(level, text),
        JobLogKind::BizDropped { lines } => LogEvent::BizDropped(lines),
        JobLogKind::StaleCompletion { action } => LogEvent::Stale(action),
        JobLogKind::Operation { operation, requester } => LogEvent::Operation(operation, requester),
    };
    Some(LogView {
        at: row.at,
        run,
        execution: row.execution,
        tracker: None,
        position: Some(position),
        event,
    })
}

impl RunView {
    /// Returns the lines of the job log that are derived from this run's row, oldest first.
    pub fn events(&self) -> Vec<LogView> {
        let mut lines = match &self.state {
            RunState::Active(active) => active_run_log(self.id, active),
            RunState::Ended(row) => finished_run_log(self.id, row),
        };
        lines.sort_by_key(LogView::sort_key);
        lines
    }
}

impl LogView {
    /// The sort key among the lines of a run. It orders by time and does not change when other lines are
    /// written.
    pub fn sort_key(&self) -> (Timestamp, u8, u64) {
        let only = self.position.or(self.execution.map(|execution| execution.0));
        (self.at, self.rank(), only.map_or(0, Position::as_u64))
    }

    /// The order among lines of the same millisecond.
    fn rank(&self) -> u8 {
        match self.event {
            LogEvent::Received => 0,
            LogEvent::Sent => 1,
            LogEvent::Biz(..) | LogEvent::BizDropped(_) => 2,
            LogEvent::StopRequested(_) | LogEvent::Operation(..) => 3,
            LogEvent::Ended(..) => 4,
            LogEvent::FinalState(..) => 5,
            LogEvent::Stale(_) | LogEvent::Resent => 6,
        }
    }
}

fn active_run_log(run: RunId, active: &ActiveRun) -> Vec<LogView> {
    let mut lines = attempts_log(run, &active.attempts);
    lines.push(LogView {
        at: active.created,
        run,
        execution: None,
        tracker: None,
        position: None,
        event: LogEvent::Received,
    });
    if let ActiveState::Executing { execution, tracker, since, .. } = &active.state {
        let (execution, tracker) = (Some(*execution), Some(tracker.clone()));
        lines.push(LogView {
            at: *since,
            run,
            execution,
            tracker: tracker.clone(),
            position: None,
            event: LogEvent::Sent,
        });
        if let Some(stop) = active.stop {
            lines.push(LogView {
                at: *since,
                run,
                execution,
                tracker,
                position: None,
                event: LogEvent::StopRequested(stop),
            });
        }
    }
    if let (Some(state), Some(stop)) = (active.parent_state(), active.stop) {
        let event = LogEvent::StopRequested(stop);
        lines.push(LogView { at: state.since, run, execution: None, tracker: None, position: None, event });
    }
    lines
}

fn finished_run_log(run: RunId, row: &HistoryRow) -> Vec<LogView> {
    let mut lines = attempts_log(run, &row.attempts);
    lines.push(LogView {
        at: row.due.min(row.ended),
        run,
        execution: None,
        tracker: None,
        position: None,
        event: LogEvent::Received,
    });
    let event = LogEvent::FinalState(row.final_state, row.error.clone());
    lines.push(LogView { at: row.ended, run, execution: None, tracker: None, position: None, event });
    lines
}

fn attempts_log(run: RunId, attempts: &[Attempt]) -> Vec<LogView> {
    let line = |attempt: &Attempt, at, event| {
        let (execution, tracker) = (Some(attempt.execution), Some(attempt.tracker.clone()));
        LogView { at, run, execution, tracker, position: None, event }
    };
    let of_attempt = |attempt: &Attempt| {
        let ended = LogEvent::Ended(attempt.end, attempt.error.clone());
        let lines = [line(attempt, attempt.started, LogEvent::Sent), line(attempt, attempt.ended, ended)];
        let resent = attempt.resent.then(|| line(attempt, attempt.ended, LogEvent::Resent));
        lines.into_iter().chain(resent)
    };
    attempts.iter().flat_map(of_attempt).collect()
}
