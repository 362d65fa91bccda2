//! Pages through the job log with the newest lines first. The log is stored run by run, and runs overlap in
//! time.
//!
//! So a block of many lines is sorted by time, and each page returns the next part of that block. For each
//! page the block is read again from its start, and lines that were already returned are skipped by their
//! time. Lines added in the meantime are newer and are skipped too.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;

use crate::domain::Timestamp;
use crate::machine::{BaseError, LogLine, LogPlace, Page};

/// A larger block would slow down every page. Runs that overlap by more than one block are returned out of
/// order.
const BLOCK_LINES: usize = 500;

/// The position at which the next page starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Place {
    /// The start of the block, or `None` for the first block.
    block: Option<LogPlace>,
    /// The time of the last returned line, and how many lines with that time were returned.
    told: Option<(Timestamp, usize)>,
}

/// Returns a page of at most `limit` lines. `read` returns a given number of lines from a position, run by
/// run.
pub(super) fn page(
    place: Place,
    limit: usize,
    read: impl FnOnce(Option<LogPlace>, usize) -> Result<Page<LogLine, LogPlace>, BaseError>,
) -> Result<Page<LogLine, Place>, BaseError> {
    let found = read(place.block.clone(), BLOCK_LINES.max(limit))?;
    let mut lines = found.rows;
    lines.sort_by_key(|line| Reverse(line.view.at));
    let of = |at: Timestamp| lines.iter().filter(move |line| line.view.at == at).count();
    let passed =
        place.told.map_or(0, |(at, told)| lines.partition_point(|line| line.view.at > at) + told.min(of(at)));
    let end = (passed + limit).min(lines.len());
    let next = if end < lines.len() {
        let last = lines[end - 1].view.at;
        let told = lines[..end].iter().filter(|line| line.view.at == last).count();
        Some(Place { block: place.block, told: Some((last, told)) })
    } else {
        found.next.map(|block| Place { block: Some(block), told: None })
    };
    lines.truncate(end);
    Ok(Page { rows: lines.split_off(passed), next })
}

/// Formats the cursor as the block's start, then `|` and the returned part of the block.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(block) = &self.block {
            write!(f, "{block}")?;
        }
        self.told.map_or(Ok(()), |(at, told)| write!(f, "|{} {told}", at.as_millis()))
    }
}

impl FromStr for Place {
    type Err = ();

    fn from_str(text: &str) -> Result<Place, ()> {
        let (block, told) = text.split_once('|').map_or((text, None), |(block, told)| (block, Some(told)));
        let told = told.map(|told| {
            let (at, told) = told.split_once(' ').ok_or(())?;
            let at = at.parse().map(Timestamp::from_millis).map_err(|_| ())?;
            Ok((at, told.parse().map_err(|_| ())?))
        });
        let block = (!block.is_empty()).then(|| block.parse().map_err(|_| ()));
        Ok(Place { block: block.transpose()?, told: told.transpose()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{NodeGroup, TaskId};
    use crate::machine::{LogView, LogWhat};

    fn line(at: u64) -> LogLine {
        let view = LogView {
            at: Timestamp::from_millis(at),
            run: "42.0/0".parse().expect("the run id is valid"),
            execution: None,
            tracker: None,
            position: None,
            what: LogWhat::Received,
        };
        let (node_group, task_id) = (NodeGroup::new("trade").unwrap(), TaskId::new("t").unwrap());
        LogLine { view, node_group, task_id }
    }

    /// Reads all pages of two blocks, as lists of times.
    fn pages(limit: usize, blocks: &[&[u64]; 2]) -> Vec<Vec<u64>> {
        let second: LogPlace = "e 1000 42.0/0 0 0.0/0 0.0/0 0.0".parse().expect("the position is valid");
        let (mut place, mut pages) = (Place::default(), Vec::new());
        loop {
            let read = |from: Option<LogPlace>, _| {
                let next = from.is_none().then(|| second.clone());
                let rows = blocks[usize::from(from.is_some())].iter().map(|at| line(*at)).collect();
                Ok(Page { rows, next })
            };
            let page = page(place, limit, read).expect("the read succeeds");
            pages.push(page.rows.iter().map(|line| line.view.at.as_millis()).collect());
            let Some(next) = page.next else { return pages };
            place = next.to_string().parse().expect("a printed cursor can be parsed");
            assert_eq!(place, next);
        }
    }

    #[test]
    fn runs_that_overlap_are_told_in_the_order_of_time() {
        let blocks: [&[u64]; 2] = [&[90, 50, 10, 80, 50, 50, 40], &[9, 5, 7]];
        assert_eq!(pages(100, &blocks), [vec![90, 80, 50, 50, 50, 40, 10], vec![9, 7, 5]]);
        let by_two = pages(2, &blocks);
        assert_eq!(by_two, [vec![90, 80], vec![50, 50], vec![50, 40], vec![10], vec![9, 7], vec![5]]);
    }
}
