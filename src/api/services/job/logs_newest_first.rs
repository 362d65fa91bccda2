//! Pages through the job log with the newest lines first. The log is stored run by run, and runs overlap in
//! time.
//!
//! So a block of many lines is sorted by time, and each page returns the next part of that block. For each
//! page the block is read again from its start, and lines that were already returned are skipped by their
//! time. Lines added in the meantime are newer and are skipped too.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;

use raftsman_domain::Timestamp;
use raftsman_state_machine::{BaseError, LogCursor, LogLine, LogScope, Page};

/// A larger block would slow down every page. Runs that overlap by more than one block are returned out of
/// order.
const BLOCK_LINES: usize = 500;

/// The position at which the next page starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NewestFirstCursor {
    /// The start of the block, or `None` for the first block.
    block: Option<LogCursor>,
    /// The time of the last returned line, and how many lines with that time were returned.
    returned: Option<(Timestamp, usize)>,
}

/// Returns a page of at most `limit` lines. `read` returns a given number of lines from a position, run by
/// run.
pub(crate) fn page(
    cursor: NewestFirstCursor,
    scope: LogScope,
    limit: usize,
    read: impl FnOnce(Option<LogCursor>, usize) -> Result<Page<LogLine, LogCursor>, BaseError>,
) -> Result<Page<LogLine, NewestFirstCursor>, BaseError> {
    // The lines of one run are in order already.
    let is_sorted = matches!(scope, LogScope::Run(_)) && cursor.returned.is_none();
    let found = read(cursor.block.clone(), if is_sorted { limit } else { BLOCK_LINES.max(limit) })?;
    let mut lines = with_times(found.rows);
    lines.sort_by_key(|(at, _)| Reverse(*at));
    let count_at = |lines: &[(Timestamp, LogLine)], time| lines.iter().filter(|(at, _)| *at == time).count();
    let skipped = cursor.returned.map_or(0, |(last, returned)| {
        lines.partition_point(|(at, _)| *at > last) + returned.min(count_at(&lines, last))
    });
    let end = (skipped + limit).min(lines.len());
    let next = if end < lines.len() {
        let (last, _) = lines[end - 1];
        Some(NewestFirstCursor { block: cursor.block, returned: Some((last, count_at(&lines[..end], last))) })
    } else {
        found.next.map(|block| NewestFirstCursor { block: Some(block), returned: None })
    };
    Ok(Page { rows: lines.drain(skipped..end).map(|(_, line)| line).collect(), next })
}

/// Returns the times by which the lines are sorted. They keep the order within a run, in which a worker's note about
/// dropped output is newer than the lines that follow it.
fn with_times(lines: Vec<LogLine>) -> Vec<(Timestamp, LogLine)> {
    let mut timed = Vec::<(Timestamp, LogLine)>::with_capacity(lines.len());
    for line in lines {
        let previous = timed.last().filter(|(_, previous)| previous.view.run == line.view.run);
        timed.push((previous.map_or(line.view.at, |(at, _)| line.view.at.min(*at)), line));
    }
    timed
}

/// Formats the cursor as the block's start, then `|` and the returned part of the block.
impl fmt::Display for NewestFirstCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(block) = &self.block {
            write!(f, "{block}")?;
        }
        self.returned.map_or(Ok(()), |(at, returned)| write!(f, "|{} {returned}", at.as_millis()))
    }
}

impl FromStr for NewestFirstCursor {
    type Err = ();

    fn from_str(text: &str) -> Result<NewestFirstCursor, ()> {
        let (block, returned) =
            text.split_once('|').map_or((text, None), |(block, returned)| (block, Some(returned)));
        let returned = returned.map(|returned| {
            let (at, returned) = returned.split_once(' ').ok_or(())?;
            let at = at.parse().map(Timestamp::from_millis).map_err(|_| ())?;
            Ok((at, returned.parse().map_err(|_| ())?))
        });
        let block = (!block.is_empty()).then(|| block.parse().map_err(|_| ()));
        Ok(NewestFirstCursor { block: block.transpose()?, returned: returned.transpose()? })
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{NodeGroup, TaskId};
    use raftsman_state_machine::{LogEvent, LogView};

    use super::*;

    fn line((number, at): (usize, &u64)) -> LogLine {
        let view = LogView {
            at: Timestamp::from_millis(*at),
            run: format!("42.0/{number}").parse().expect("the run id is valid"),
            execution: None,
            tracker: None,
            position: None,
            event: LogEvent::Received,
        };
        let (node_group, task_id) = (NodeGroup::new("trade").unwrap(), TaskId::new("t").unwrap());
        LogLine { view, node_group, task_id }
    }

    /// Reads all pages of two blocks, as lists of times.
    fn pages(limit: usize, blocks: &[&[u64]; 2]) -> Vec<Vec<u64>> {
        let second: LogCursor = "e 1000 42.0/0 0 0.0/0 0.0/0 0.0".parse().expect("the position is valid");
        let (mut cursor, mut pages) = (NewestFirstCursor::default(), Vec::new());
        loop {
            let read = |from: Option<LogCursor>, _| {
                let next = from.is_none().then(|| second.clone());
                let rows = blocks[usize::from(from.is_some())].iter().enumerate().map(line).collect();
                Ok(Page { rows, next })
            };
            let page = page(cursor, LogScope::All, limit, read).expect("the read succeeds");
            pages.push(page.rows.iter().map(|line| line.view.at.as_millis()).collect());
            let Some(next) = page.next else { return pages };
            cursor = next.to_string().parse().expect("a printed cursor can be parsed");
            assert_eq!(cursor, next);
        }
    }

    #[test]
    fn lines_of_one_run_keep_their_order() {
        let rows = [(0, &50), (0, &70), (0, &10), (1, &60)].map(line).to_vec();
        let read = |_, _| Ok(Page { rows, next: None });
        let page = page(NewestFirstCursor::default(), LogScope::All, 9, read).expect("the read succeeds");
        assert_eq!(Vec::from_iter(page.rows.iter().map(|line| line.view.at.as_millis())), [60, 50, 70, 10]);
    }

    #[test]
    fn overlapping_runs_are_returned_in_time_order() {
        let blocks: [&[u64]; 2] = [&[90, 50, 10, 80, 50, 50, 40], &[9, 5, 7]];
        assert_eq!(pages(100, &blocks), [vec![90, 80, 50, 50, 50, 40, 10], vec![9, 7, 5]]);
        let by_two = pages(2, &blocks);
        assert_eq!(by_two, [vec![90, 80], vec![50, 50], vec![50, 40], vec![10], vec![9, 7], vec![5]]);
    }
}
