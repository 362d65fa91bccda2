//! The pagination cursor of job listings, which holds the last examined key, and its text form for page
//! tokens.

use std::fmt;
use std::str::FromStr;

use raftsman_domain::{ExecutionId, JobId, NodeGroup, RunId, Timestamp};

use super::finished_runs::EndCursor;
use crate::index::active::{ReadyRank, Waiter};

/// The last key of a page. The variant depends on how the queue is ordered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListCursor {
    Job(JobId),
    Waiting(Timestamp, i32, Waiter),
    Ready(NodeGroup, ReadyRank),
    Executing(ExecutionId),
    Ended(EndCursor),
    /// A row offset. Only the planted bug `list_pages_by_offset` returns this cursor.
    Offset(usize),
    /// A workflow in the executing queue.
    Parent(NodeGroup, RunId),
}

/// The text is not a valid cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid pagination cursor")]
pub struct ParseCursorError;

impl fmt::Display for ListCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |at: &Timestamp| at.as_millis();
        match self {
            ListCursor::Job(job) => write!(f, "j {job}"),
            ListCursor::Waiting(at, priority, Waiter::Run(run)) => write!(f, "w {} {priority} {run}", ms(at)),
            ListCursor::Waiting(at, priority, Waiter::Occurrence(job)) => {
                write!(f, "w {} {priority} {job}", ms(at))
            }
            ListCursor::Ready(group, (priority, due, run)) => {
                write!(f, "r {priority} {} {run} {group}", ms(due))
            }
            ListCursor::Executing(execution) => write!(f, "x {execution}"),
            ListCursor::Ended(cursor) => write!(f, "e {cursor}"),
            ListCursor::Offset(rows) => write!(f, "o {rows}"),
            ListCursor::Parent(group, run) => write!(f, "p {run} {group}"),
        }
    }
}

impl FromStr for ListCursor {
    type Err = ParseCursorError;
    fn from_str(text: &str) -> Result<ListCursor, ParseCursorError> {
        if let Some((run, group)) = text.strip_prefix("p ").and_then(|rest| rest.split_once(' ')) {
            return Ok(ListCursor::Parent(parse_field(group)?, parse_field(run)?));
        }
        let fields: Vec<&str> = text.splitn(5, ' ').collect();
        match fields[..] {
            ["j", job] => Ok(ListCursor::Job(parse_field(job)?)),
            ["w", at, priority, run] if run.contains('/') => Ok(ListCursor::Waiting(
                parse_time(at)?,
                parse_field(priority)?,
                Waiter::Run(parse_field(run)?),
            )),
            ["w", at, priority, job] => Ok(ListCursor::Waiting(
                parse_time(at)?,
                parse_field(priority)?,
                Waiter::Occurrence(parse_field(job)?),
            )),
            ["r", priority, due, run, group] => {
                let group = NodeGroup::new(group).map_err(|_| ParseCursorError)?;
                Ok(ListCursor::Ready(group, (parse_field(priority)?, parse_time(due)?, parse_field(run)?)))
            }
            ["x", execution] => Ok(ListCursor::Executing(parse_field(execution)?)),
            ["e", at, first, run] => Ok(ListCursor::Ended(EndCursor::parse(at, first, run)?)),
            ["o", rows] => Ok(ListCursor::Offset(parse_field(rows)?)),
            _ => Err(ParseCursorError),
        }
    }
}

pub(super) fn parse_field<T: FromStr>(text: &str) -> Result<T, ParseCursorError> {
    text.parse().map_err(|_| ParseCursorError)
}

pub(super) fn parse_time(text: &str) -> Result<Timestamp, ParseCursorError> {
    let ms: u64 = parse_field(text)?;
    if ms <= Timestamp::MAX.as_millis() { Ok(Timestamp::from_millis(ms)) } else { Err(ParseCursorError) }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::Position;

    use super::*;

    #[test]
    fn cursor_round_trips_and_invalid_text_is_rejected() {
        let job = JobId(Position::new(42, 1));
        let run = RunId { job, number: 7 };
        let at = Timestamp::from_millis(1_000);
        let cursors = [
            ListCursor::Job(job),
            ListCursor::Waiting(at, -3, Waiter::Run(run)),
            ListCursor::Waiting(at, 0, Waiter::Occurrence(job)),
            ListCursor::Ready(NodeGroup::new("a group / of words").unwrap(), (i32::MIN, at, run)),
            ListCursor::Parent(NodeGroup::new("a group / of many more words").unwrap(), run),
            ListCursor::Executing(ExecutionId(Position::new(43, 0))),
            ListCursor::Ended(EndCursor { at: Timestamp::MAX, first: RunId { job, number: 0 }, run }),
        ];
        for cursor in cursors {
            assert_eq!(cursor.to_string().parse(), Ok(cursor));
        }
        for invalid in [
            "",
            "j",
            "j 42",
            "z 42.0",
            "w 1 x 42.0",
            "r 1 2 42.0/1 ",
            "e 1 42.0/1",
            "e 99999999999999999999 42.0/1 42.0/1",
        ] {
            assert!(invalid.parse::<ListCursor>().is_err(), "{invalid:?}");
        }
    }
}
