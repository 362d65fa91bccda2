//! Reads the lines of a job or run that were written after a cursor. The cost does not depend on the length of the log.
//!
//! A run's log has two parts that only grow at their ends: the stored lines, in the order of their positions, and the
//! events that are derived from the run's row, in the order of their executions. The cursor has one mark in each part for
//! every run that may get more lines. It contains no time, because a line has the time of its TaskTracker's clock. It
//! depends only on replicated rows, so it is valid at every JobTracker.
//!
//! Two derived lines are left out, because they come and go in the middle of a log: `StopRequested` and `Resent`.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::str::FromStr;

use raftsman_domain::{Position, RunId};

use super::cursor::ParseCursorError;
use crate::rules::job_view::{JobState, JobView};
use crate::rules::runs::Order;
use crate::rules::runs::{RunState, RunView};
use crate::schema::key::Key;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::views::run_log::{LogEvent, LogView, stored_line};

/// The number of unfinished runs that a cursor follows at once, so that it fits into a URL. Later runs wait for their turn.
const OPEN_RUNS_MAX: usize = 64;
/// A finished run can still get a note about a retry, a dismissal or a late result. It is followed until this many newer
/// runs exist.
const RECENT_RUNS: u64 = 8;
/// The number of new runs that are read in one scan.
const RUNS_PER_SCAN: usize = 64;

/// How much of a job's log has been returned. The default is its start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineCursor {
    /// The last line about the job itself.
    job_line: Position,
    /// The number of the first run that has not been visited.
    next_run: u64,
    /// The visited runs that may get more lines, by number.
    runs: BTreeMap<u64, RunMark>,
}

/// The last returned line in each part of a run's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RunMark {
    stored: Position,
    event: EventKey,
}

/// The order of a run's events: an execution, and 1 for its start or 2 for its end.
type EventKey = (u64, u64);

/// One page of new lines.
#[derive(Clone, Debug)]
pub struct NewLines {
    pub lines: Vec<LogView>,
    pub cursor: LineCursor,
    /// Whether there are currently no more lines.
    pub is_at_end: bool,
    /// Whether the job or run has finished and there are no more lines.
    pub has_ended: bool,
}

impl Rows<'_> {
    /// Returns up to `limit` new lines of a job, grouped by run. The lines about the job itself come last.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn new_job_lines(
        &self,
        job: &JobView,
        mut cursor: LineCursor,
        limit: usize,
    ) -> Result<NewLines, BaseError> {
        let mut page = LinePage { rows: self, lines: Vec::new(), limit };
        let mut is_at_end = page.add_known_runs(job, &mut cursor)? && page.add_new_runs(job, &mut cursor)?;
        if is_at_end {
            let mut mark = RunMark { stored: cursor.job_line, ..RunMark::default() };
            is_at_end = page.add(RunId::of_whole(job.id), Vec::new(), &mut mark)?;
            cursor.job_line = mark.stored;
        }
        let has_ended = is_at_end && matches!(job.state, JobState::Ended(_));
        Ok(NewLines { lines: page.lines, cursor, is_at_end, has_ended })
    }

    /// Returns up to `limit` new lines of one run.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn new_run_lines(
        &self,
        run: &RunView,
        mut cursor: LineCursor,
        limit: usize,
    ) -> Result<NewLines, BaseError> {
        let mut page = LinePage { rows: self, lines: Vec::new(), limit };
        let is_at_end = page.add(run.id, run.events(), cursor.runs.entry(run.id.number).or_default())?;
        let has_ended = is_at_end && matches!(run.state, RunState::Ended(_));
        Ok(NewLines { lines: page.lines, cursor, is_at_end, has_ended })
    }
}

/// A page while it is filled. Each method returns false if the page was full before its part of the log was exhausted.
struct LinePage<'a> {
    rows: &'a Rows<'a>,
    lines: Vec<LogView>,
    limit: usize,
}

impl LinePage<'_> {
    fn add_known_runs(&mut self, job: &JobView, cursor: &mut LineCursor) -> Result<bool, BaseError> {
        for number in Vec::from_iter(cursor.runs.keys().copied()) {
            match self.rows.run(RunId { job: job.id, number })? {
                Some(run) if !self.add_run(job, &run, cursor)? => return Ok(false),
                // The run was purged, and not merely unknown to a JobTracker that lags behind.
                None if number < job.runs_created() => _ = cursor.runs.remove(&number),
                Some(_) | None => {}
            }
        }
        Ok(true)
    }

    fn add_new_runs(&mut self, job: &JobView, cursor: &mut LineCursor) -> Result<bool, BaseError> {
        let is_blocked = |cursor: &LineCursor| {
            cursor.runs.values().filter(|mark| mark.event != FINAL_STATE).count() >= OPEN_RUNS_MAX
        };
        while cursor.next_run < job.runs_created() && !is_blocked(cursor) {
            let found =
                self.rows.runs(job.id, Order::Oldest, cursor.next_run.checked_sub(1), RUNS_PER_SCAN)?;
            for run in &found.rows {
                if is_blocked(cursor) {
                    return Ok(true);
                }
                cursor.next_run = run.id.number + 1;
                if !self.add_run(job, run, cursor)? {
                    return Ok(false);
                }
            }
            if found.next.is_none() {
                cursor.next_run = job.runs_created();
            }
        }
        Ok(true)
    }

    fn add_run(&mut self, job: &JobView, run: &RunView, cursor: &mut LineCursor) -> Result<bool, BaseError> {
        let number = run.id.number;
        let is_exhausted = self.add(run.id, run.events(), cursor.runs.entry(number).or_default())?;
        if is_exhausted
            && matches!(run.state, RunState::Ended(_))
            && number + RECENT_RUNS < job.runs_created()
        {
            cursor.runs.remove(&number);
        }
        Ok(is_exhausted)
    }

    /// Merges the events and the stored lines that follow the mark.
    fn add(&mut self, run: RunId, derived: Vec<LogView>, mark: &mut RunMark) -> Result<bool, BaseError> {
        let new_event = |line| event_key(line).filter(|key| *key > mark.event).map(|key| (key, line));
        let mut events = Vec::from_iter(derived.iter().filter_map(new_event));
        events.sort_by_key(|(key, _)| *key);
        let mut events = events.into_iter().peekable();
        let (from, to) = (Key::JobLog(run, mark.stored), Key::JobLog(run, Position::MAX));
        let mut rows = self.rows.scan(Bound::Excluded(&from), &to);
        let mut stored = rows.next().transpose()?.and_then(stored_line);
        while events.peek().is_some() || stored.is_some() {
            if self.lines.len() >= self.limit {
                return Ok(false);
            }
            let is_first =
                |(_, event): &(EventKey, &LogView)| stored.as_ref().is_none_or(|it| precedes(event, it));
            if let Some((key, event)) = events.next_if(is_first) {
                mark.event = key;
                self.lines.push(event.clone());
            } else if let Some(mut line) = stored {
                mark.stored = line.position.unwrap_or(mark.stored);
                let start = derived
                    .iter()
                    .find(|event| line.execution.is_some() && event.execution == line.execution);
                line.tracker = start.and_then(|event| event.tracker.clone());
                self.lines.push(line);
                stored = rows.next().transpose()?.and_then(stored_line);
            }
        }
        Ok(true)
    }
}

const FINAL_STATE: EventKey = (u64::MAX, 1);

fn event_key(line: &LogView) -> Option<EventKey> {
    match line.event {
        LogEvent::Received => Some((0, 1)),
        LogEvent::Sent => Some((line.execution?.as_u64(), 1)),
        LogEvent::Ended(..) => Some((line.execution?.as_u64(), 2)),
        LogEvent::FinalState(..) => Some(FINAL_STATE),
        LogEvent::StopRequested(_)
        | LogEvent::Resent
        | LogEvent::Biz(..)
        | LogEvent::BizDropped(_)
        | LogEvent::Stale(_)
        | LogEvent::Operation(..) => None,
    }
}

/// Output belongs between the start and the end of its execution. Other stored lines have the cluster's time.
fn precedes(event: &LogView, stored: &LogView) -> bool {
    match (&stored.event, stored.execution) {
        (LogEvent::Biz(..) | LogEvent::BizDropped(_), Some(execution)) => {
            event_key(event) <= Some((execution.as_u64(), 1))
        }
        _ => event.sort_key() < stored.sort_key(),
    }
}

impl fmt::Display for LineCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x} {:x}", self.job_line.as_u64(), self.next_run)?;
        self.runs.iter().try_for_each(|(number, RunMark { stored, event: (execution, step) })| {
            write!(f, " {number:x} {:x} {execution:x} {step:x}", stored.as_u64())
        })
    }
}

impl FromStr for LineCursor {
    type Err = ParseCursorError;
    fn from_str(text: &str) -> Result<LineCursor, ParseCursorError> {
        let numbers =
            text.split(' ').map(|field| u64::from_str_radix(field, 16).map_err(|_| ParseCursorError));
        let numbers = numbers.collect::<Result<Vec<u64>, _>>()?;
        let [job_line, next_run, runs @ ..] = &numbers[..] else { return Err(ParseCursorError) };
        let (runs, []) = runs.as_chunks::<4>() else { return Err(ParseCursorError) };
        // No line has the greatest position, and a scan must not start at its end.
        let position = |raw| Position::from_u64(u64::min(raw, u64::MAX - 1));
        if runs.len() > 2 * OPEN_RUNS_MAX {
            return Err(ParseCursorError);
        }
        let mark = |&[number, stored, execution, step]: &[u64; 4]| {
            (number, RunMark { stored: position(stored), event: (execution, step) })
        };
        Ok(LineCursor {
            job_line: position(*job_line),
            next_run: *next_run,
            runs: runs.iter().map(mark).collect(),
        })
    }
}
