//! Reads the log of a run from any line on, in either direction. The cost depends only on the lines that are taken.
//!
//! Stored lines are in the order in which they were written. That is also the order of their times, unless a clock has
//! jumped or differs from the cluster's. The events that are derived from the run's row are merged in by time.

use std::iter::Peekable;
use std::ops::Bound;

use raftsman_domain::{ExecutionId, Identity, Position, RunId, Timestamp};

use crate::rules::runs::Order;
use crate::rules::runs::RunView;
use crate::schema::key::Key;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::views::run_log::{LogView, stored_line};

/// The sort key of a line within its run: its time, its rank at that time, and a unique tiebreaker.
pub type LineKey = (Timestamp, u8, u64);

/// How far a run's log has been read in one direction. The default is the beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogMark {
    /// The furthest key of all lines so far. The events up to it have been returned.
    pub key: Option<LineKey>,
    /// The last stored line. Without it, the stored lines up to `key` are read and skipped.
    pub stored: Option<Position>,
}

type StoredLines<'a> = Box<dyn Iterator<Item = Result<LogView, BaseError>> + 'a>;

/// An iterator over the lines of a run, or over those about a job itself.
pub struct RunLines<'a> {
    order: Order,
    /// The remaining events, with the next one last.
    events: Vec<LogView>,
    trackers: Vec<(ExecutionId, Identity)>,
    stored: Peekable<StoredLines<'a>>,
    mark: LogMark,
}

impl Rows<'_> {
    /// Returns the lines of a run that follow the mark.
    pub fn run_lines(&self, run: &RunView, order: Order, mark: LogMark) -> RunLines<'_> {
        RunLines::new(run.events(), self.stored_lines(run.id, order, mark.stored), order, mark)
    }

    /// Iterates over the stored lines of a run or of a whole job that follow the position.
    pub(crate) fn stored_lines(&self, run: RunId, order: Order, after: Option<Position>) -> StoredLines<'_> {
        let (first, end) = (Key::JobLog(run, Position::MIN), Key::JobLog(run, Position::MAX));
        let line = |row: Result<_, BaseError>| row.map(stored_line).transpose();
        match (order, after.map(|position| Key::JobLog(run, position))) {
            (Order::Oldest, None) => Box::new(self.scan(Bound::Included(&first), &end).filter_map(line)),
            (Order::Oldest, Some(after)) if after >= end => Box::new(std::iter::empty()),
            (Order::Oldest, Some(after)) => {
                Box::new(self.scan(Bound::Excluded(&after), &end).filter_map(line))
            }
            (Order::Newest, after) => {
                Box::new(self.scan_back(&first, &after.unwrap_or(end)).filter_map(line))
            }
        }
    }
}

impl<'a> RunLines<'a> {
    /// `events` is sorted by key. `stored` is in the order of reading, and begins after `mark.stored`.
    pub(crate) fn new(
        mut events: Vec<LogView>,
        stored: StoredLines<'a>,
        order: Order,
        mark: LogMark,
    ) -> RunLines<'a> {
        let trackers = events.iter().filter_map(|event| event.execution.zip(event.tracker.clone())).collect();
        let is_unread =
            move |line: &LogView| mark.key.is_none_or(|key| precedes(order, key, line.sort_key()));
        events.retain(is_unread);
        if order == Order::Oldest {
            events.reverse();
        }
        let is_read =
            move |line: &Result<_, _>| mark.stored.is_none() && line.as_ref().is_ok_and(|it| !is_unread(it));
        let stored: StoredLines<'a> = Box::new(stored.skip_while(is_read));
        RunLines { order, events, trackers, stored: stored.peekable(), mark }
    }

    /// Returns the mark after the last line that was taken.
    pub fn mark(&self) -> LogMark {
        self.mark
    }

    fn take_next(&mut self) -> Option<Result<LogView, BaseError>> {
        let is_event_next = match (self.events.last(), self.stored.peek()) {
            (Some(event), Some(Ok(stored))) => precedes(self.order, event.sort_key(), stored.sort_key()),
            (_, stored) => stored.is_none(),
        };
        if is_event_next { self.events.pop().map(Ok) } else { self.stored.next() }
    }
}

impl Iterator for RunLines<'_> {
    type Item = Result<LogView, BaseError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.take_next()?.map(|mut line| {
            if self.mark.key.is_none_or(|key| precedes(self.order, key, line.sort_key())) {
                self.mark.key = Some(line.sort_key());
            }
            if line.position.is_some() {
                self.mark.stored = line.position;
                let tracker = self.trackers.iter().find(|(execution, _)| line.execution == Some(*execution));
                line.tracker = tracker.map(|(_, tracker)| tracker.clone());
            }
            line
        }))
    }
}

impl std::fmt::Debug for RunLines<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunLines").field("mark", &self.mark).finish_non_exhaustive()
    }
}

fn precedes(order: Order, one: LineKey, other: LineKey) -> bool {
    match order {
        Order::Oldest => one < other,
        Order::Newest => one > other,
    }
}
