//! A bounded in-memory buffer of the newest job log lines, in the order in which they were written, for
//! readers that follow the log.
//!
//! The buffer holds references to lines; their text is read from the rows on demand. A line's number consists
//! of its entry's log index and its position within that entry. It is the same on every replica, so a reader
//! can continue at another one. When the buffer is full, the oldest lines are dropped, and a slow reader
//! learns how many it missed. The buffer is not stored, so it contains only lines applied since the replica
//! was opened.

use std::collections::VecDeque;

use raftsman_domain::{ExecutionId, Position, RunId};

use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, Attempt, HistoryRow, Row, StopReason};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::write_set::Write;
use crate::views::run_log::{LogEvent, LogView, stored_line};

/// The number of lines buffered for slow readers: one or two seconds of a busy cluster.
const LINES_MAX: usize = 65_536;

/// The number of a line: the log index of its entry, and its position within that entry, starting at 1.
pub type LineNumber = (u64, u32);

/// A reference to a line of the job log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LineRef {
    pub number: LineNumber,
    pub run: RunId,
    line: Line,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line {
    Received,
    Sent(ExecutionId),
    Ended(ExecutionId),
    StopRequested(StopReason),
    Resent(ExecutionId),
    FinalState,
    Written(Position),
}

/// The buffer of the newest lines.
#[derive(Debug, Default)]
pub struct Feed {
    lines: VecDeque<LineRef>,
    /// The last applied index when this replica was opened.
    opened: u64,
    /// The number of the last known line before the first one in `lines`.
    base: LineNumber,
    /// The number of lines dropped so far.
    dropped: u64,
    last: LineNumber,
}

/// A reader's position in this replica's feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cursor {
    opened: u64,
    /// The number of lines before the next one, counted since the replica was opened.
    read: u64,
    /// The line after which to continue. It is valid at any replica.
    pub number: LineNumber,
}

/// The result of one read from the feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedBatch {
    pub lines: Vec<LineRef>,
    pub cursor: Cursor,
    /// The number of lines that were dropped before the reader got to them.
    pub missed: u64,
    /// Whether an unknown number of lines may be missing.
    pub has_gap: bool,
}

impl Feed {
    /// Creates the feed of a state machine that was opened with all entries up to `index` applied.
    pub(crate) fn since(index: u64) -> Feed {
        Feed { opened: index, base: after(index), last: after(index), ..Feed::default() }
    }

    /// Returns a cursor that continues after the line `number`, and whether lines may be missing in between.
    pub fn seek(&self, number: LineNumber) -> (Cursor, bool) {
        let before = self.lines.partition_point(|line| line.number <= number) as u64;
        (Cursor { opened: self.opened, read: self.dropped + before, number }, number < self.base)
    }

    /// Returns a cursor that starts after `applied`, the last applied entry.
    pub fn from_now(&self, applied: u64) -> Cursor {
        self.seek(after(applied)).0
    }

    /// Reads up to `limit` lines of the runs that are wanted. `applied` is the index of the last applied entry.
    pub fn read(
        &self,
        cursor: Cursor,
        applied: u64,
        limit: usize,
        is_wanted: impl Fn(RunId) -> bool,
    ) -> FeedBatch {
        // The values differ if a snapshot has replaced the state machine since the cursor was created.
        let is_same = cursor.opened == self.opened;
        let (mut cursor, has_gap) = if is_same { (cursor, false) } else { self.seek(cursor.number) };
        let missed = self.dropped.saturating_sub(cursor.read);
        let skipped = usize::try_from(cursor.read.saturating_sub(self.dropped)).unwrap_or(usize::MAX);
        let mut lines = Vec::new();
        cursor.read += missed;
        for line in self.lines.iter().skip(skipped) {
            if lines.len() == limit {
                return FeedBatch { lines, cursor, missed, has_gap };
            }
            (cursor.read, cursor.number) = (cursor.read + 1, line.number);
            if is_wanted(line.run) {
                lines.push(*line);
            }
        }
        cursor.number = cursor.number.max(after(applied));
        FeedBatch { lines, cursor, missed, has_gap }
    }

    /// Returns an observer for the writes of one command of the entry `index`.
    pub(crate) fn observer(&mut self, index: u64) -> WriteObserver<'_> {
        WriteObserver { feed: self, index, executed: Vec::new() }
    }

    fn record_active(&mut self, index: u64, run: RunId, old: Option<&ActiveRun>, new: &ActiveRun) {
        let Some(old) = old else {
            self.push(index, run, Line::Received);
            return self.record_sent(index, run, None, new);
        };
        let ended = new.attempts.last().map(|attempt| attempt.execution);
        if ended.is_some() && ended != old.attempts.last().map(|attempt| attempt.execution) {
            ended.into_iter().for_each(|execution| self.push(index, run, Line::Ended(execution)));
        }
        self.record_resent(index, run, &old.attempts, &new.attempts);
        if let Some(stop) = new.stop.filter(|_| old.stop.is_none()) {
            self.push(index, run, Line::StopRequested(stop));
        }
        self.record_sent(index, run, old.execution().map(|it| it.0), new);
    }

    fn record_sent(&mut self, index: u64, run: RunId, old: Option<ExecutionId>, new: &ActiveRun) {
        match new.execution() {
            Some((execution, _)) if Some(execution) != old => self.push(index, run, Line::Sent(execution)),
            Some(_) | None => {}
        }
    }

    fn record_finished(&mut self, index: u64, run: RunId, row: &HistoryRow, executed: Option<ExecutionId>) {
        let last = row.attempts.last().map(|attempt| attempt.execution);
        if executed.is_some() && executed == last {
            last.into_iter().for_each(|execution| self.push(index, run, Line::Ended(execution)));
            self.record_resent(index, run, &[], row.attempts.last().map_or(&[], std::slice::from_ref));
        }
        self.push(index, run, Line::FinalState);
    }

    fn record_resent(&mut self, index: u64, run: RunId, old: &[Attempt], new: &[Attempt]) {
        let was_recorded = |of: &Attempt| old.iter().any(|old| old.execution == of.execution && old.resent);
        for attempt in new.iter().filter(|attempt| attempt.resent && !was_recorded(attempt)) {
            self.push(index, run, Line::Resent(attempt.execution));
        }
    }

    fn push(&mut self, index: u64, run: RunId, line: Line) {
        let ordinal = if self.last.0 == index { self.last.1 + 1 } else { 1 };
        self.last = (index, ordinal);
        if self.lines.len() == LINES_MAX
            && let Some(oldest) = self.lines.pop_front()
        {
            self.dropped += 1;
            self.base = oldest.number;
        }
        self.lines.push_back(LineRef { number: self.last, run, line });
    }
}

/// Derives feed lines from the writes of one command, in their order.
#[derive(Debug)]
pub(crate) struct WriteObserver<'a> {
    feed: &'a mut Feed,
    index: u64,
    /// The executions of runs whose active row was deleted and whose history row has not been seen yet.
    executed: Vec<(RunId, ExecutionId)>,
}

impl WriteObserver<'_> {
    pub(crate) fn observe(&mut self, key: &Key, write: &Write) {
        let index = self.index;
        match (key, &write.old, &write.new) {
            (Key::Active(run), old, Some(Row::Active(new))) => {
                let old = if let Some(Row::Active(old)) = old { Some(old.as_ref()) } else { None };
                self.feed.record_active(index, *run, old, new);
            }
            (Key::Active(run), Some(Row::Active(old)), None) => {
                self.executed.extend(old.execution().map(|(execution, _)| (*run, execution)));
            }
            (Key::History(run), Some(Row::History(old)), Some(Row::History(row))) => {
                self.feed.record_resent(index, *run, &old.attempts, &row.attempts);
            }
            (Key::History(run), _, Some(Row::History(row))) => {
                let ended = self.take_executed(*run);
                self.feed.record_finished(index, *run, row, ended);
            }
            (Key::JobLog(run, position), _, Some(_)) => self.feed.push(index, *run, Line::Written(*position)),
            _ => {}
        }
    }

    fn take_executed(&mut self, run: RunId) -> Option<ExecutionId> {
        let position = self.executed.iter().rposition(|(of, _)| *of == run)?;
        Some(self.executed.swap_remove(position).1)
    }
}

/// Returns a number that is greater than those of all lines of the entry.
const fn after(index: u64) -> LineNumber {
    (index, u32::MAX)
}

impl Rows<'_> {
    /// Reads lines of one run from the current rows. It leaves out those that the rows no longer contain.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn feed_lines(&self, run: RunId, lines: &[LineRef]) -> Result<Vec<LogView>, BaseError> {
        let events = if run.is_whole() { Some(Vec::new()) } else { self.run(run)?.map(|run| run.events()) };
        let Some(events) = events else { return Ok(Vec::new()) };
        let mut found = Vec::with_capacity(lines.len());
        for of in lines {
            let Line::Written(position) = of.line else {
                found.extend(events.iter().find(|event| of.line.refers_to(event)).cloned());
                continue;
            };
            let key = Key::JobLog(run, position);
            let Some(mut line) = self.get(&key)?.and_then(|row| stored_line((key, row))) else { continue };
            let start =
                events.iter().find(|event| line.execution.is_some() && event.execution == line.execution);
            line.tracker = start.and_then(|event| event.tracker.clone());
            found.push(line);
        }
        Ok(found)
    }
}

impl Line {
    fn refers_to(self, line: &LogView) -> bool {
        match (self, &line.event) {
            (Line::Received, LogEvent::Received) | (Line::FinalState, LogEvent::FinalState(..)) => true,
            (Line::Sent(execution), LogEvent::Sent)
            | (Line::Ended(execution), LogEvent::Ended(..))
            | (Line::Resent(execution), LogEvent::Resent) => line.execution == Some(execution),
            (Line::StopRequested(stop), LogEvent::StopRequested(is)) => stop == *is,
            _ => false,
        }
    }
}
