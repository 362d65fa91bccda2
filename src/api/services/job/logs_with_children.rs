//! Reads the log of a run together with those of its descendants, and reports the children that are missing from it.

mod merge;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;

use raftsman_domain::{JobId, Position, RunId, Timestamp};
use raftsman_protocol::pb;
use raftsman_state_machine::views::listing::run_lines::{LineKey, LogMark};
use raftsman_state_machine::{BaseError, LogEvent, LogView, Order, ReadRows, Rows};

use self::merge::{Lines, Merge, MergeKey, Window};
use super::descendants::{ChildPath, Descendant, Descendants};
use super::logs::{self, LineFilter};

/// The bytes that one page may read. It is enough for the largest parallel fan-out with 30 short lines for each child.
const READ_BYTES_MAX: usize = 32 << 20;
/// What a run and a line count towards that limit, besides their text.
const RUN_BYTES: usize = 2 << 10;
const LINE_BYTES: usize = 128;
/// The number of long logs whose position a cursor holds, so that it fits into a URL. Others are read from their start.
const MARKS_MAX: usize = 64;
/// A log counts as long once a page has passed this many of its lines.
const LONG_LOG_LINES: usize = 32;

/// The start of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MergeCursor {
    key: MergeKey,
    /// Where to continue in the long logs. Each job has only one run among the descendants.
    marks: BTreeMap<JobId, LogMark>,
}

/// What a page has read of one log.
#[derive(Default)]
struct Progress {
    /// The key of each matching line, with the mark and the number of lines before it.
    matches: Vec<(MergeKey, LogMark, usize)>,
    /// The mark and the number of lines before the first unread line.
    end: (LogMark, usize),
}

#[derive(Default)]
pub(super) struct MergedPage {
    pub(super) entries: Vec<pb::JobLogEntry>,
    pub(super) next: Option<MergeCursor>,
    pub(super) gaps: pb::ChildLogGaps,
}

/// Why lines of a child are missing.
#[derive(Clone, Copy)]
enum Gap {
    Expired,
    OutOfScope,
}

/// Returns `None` if the run is unknown or outside the caller's scope.
pub(super) fn page(
    rows: &Rows<'_>,
    (run, criteria): (RunId, &LineFilter),
    order: Order,
    from: Option<MergeCursor>,
    limit: usize,
) -> Result<Option<MergedPage>, BaseError> {
    let is_visible = rows.job(run.job)?.is_some_and(|job| criteria.scope.has_job(&job.spec));
    let Some(view) = rows.run(run)?.filter(|_| is_visible) else { return Ok(None) };
    let Descendants { found: mut sources, incomplete, continued_by } = Descendants::of(rows, &view)?;
    sources.push(Descendant { run, path: ChildPath::default(), created: Timestamp::ZERO, ended: None });
    let (log_start, mut gaps) = (rows.job_log_start()?, vec![None; sources.len()]);
    let merge = Merge { order, from: from.as_ref().map(|from| from.key), limit, budget: READ_BYTES_MAX };
    let (marks, mut read_so_far) = (from.map(|from| from.marks).unwrap_or_default(), BTreeMap::new());

    let read = |position: usize, window: Window<'_>| -> Result<_, BaseError> {
        let (source, mut lines) = (&sources[position], Lines { matching: Vec::new(), cost: RUN_BYTES });
        let Some((job, view)) = rows.job(source.run.job)?.zip(rows.run(source.run)?) else {
            gaps[position] = Some(Gap::Expired);
            return Ok(lines);
        };
        if !criteria.scope.has_job(&job.spec) {
            gaps[position] = Some(Gap::OutOfScope);
            return Ok(lines);
        }
        let is_closing =
            |line: &LogView| view.workflow().is_some() && matches!(line.event, LogEvent::FinalState(..));
        for event in view.events() {
            if source.run != run && event.event == LogEvent::Sent && event.at < log_start {
                gaps[position] = Some(Gap::Expired);
            }
            if is_closing(&event) && criteria.selects(&job.spec, &event) {
                let key = key(source, u64::MAX - source.path.depth() as u64, event.sort_key());
                lines.matching.push((key, (position, Arc::clone(&job), event)));
            }
        }
        let start = marks.get(&source.run.job).copied().unwrap_or_default();
        let mut log = rows.run_lines(&view, order, start);
        let progress =
            read_so_far.entry(source.run.job).or_insert(Progress { end: (start, 0), ..Progress::default() });
        while progress.matches.len() <= limit
            && let Some(line) = log.next().transpose()?
        {
            lines.cost += LINE_BYTES + if let LogEvent::Biz(_, text) = &line.event { text.len() } else { 0 };
            // A line whose time is out of order stays behind its predecessor.
            let (own, (before, count)) = (line.sort_key(), progress.end);
            let (at, rank, _) = log.mark().key.unwrap_or(own);
            let key = key(source, 0, (at, rank, own.2));
            if window.ends_before(key) {
                break;
            }
            if !window.starts_after(key) && !is_closing(&line) && criteria.selects(&job.spec, &line) {
                progress.matches.push((key, before, count));
                lines.matching.push((key, (position, Arc::clone(&job), line)));
            }
            progress.end = (log.mark(), count + 1);
        }
        Ok(lines)
    };
    let merged = merge.page(sources.iter().map(key_range), read)?;
    let next = merged.next.map(|key| {
        let page = merge.window(Some(key));
        let unfinished = sources.iter().filter(|source| {
            let range = key_range(source);
            page.ends_before(*range.start()) || page.ends_before(*range.end())
        });
        MergeCursor {
            key,
            marks: next_marks(unfinished.map(|source| source.run.job), &marks, &read_so_far, page),
        }
    });

    let mut page = MergedPage { next, ..MergedPage::default() };
    for (position, job, line) in merged.lines {
        page.entries.push(sources[position].path.applied_to(logs::entry_of(&job.spec, line)));
    }
    for gap in merged.begun.into_iter().filter_map(|position| gaps[position]) {
        match gap {
            Gap::Expired => page.gaps.expired += 1,
            Gap::OutOfScope => page.gaps.out_of_scope += 1,
        }
    }
    page.gaps.incomplete = incomplete || merged.incomplete;
    page.gaps.continued_by = continued_by.map(|retry| retry.to_string()).unwrap_or_default();
    Ok(Some(page))
}

/// Returns the marks before the first lines that are left for the next page. The logs that had a mark keep one.
fn next_marks(
    unfinished: impl Iterator<Item = JobId>,
    marks: &BTreeMap<JobId, LogMark>,
    read: &BTreeMap<JobId, Progress>,
    page: Window<'_>,
) -> BTreeMap<JobId, LogMark> {
    let mut next = Vec::from_iter(unfinished.filter_map(|job| {
        let Some(progress) = read.get(&job) else { return Some((job, *marks.get(&job)?)) };
        let left = progress.matches.iter().find(|(key, ..)| page.ends_before(*key));
        let (mark, passed) = left.map_or(progress.end, |(_, mark, passed)| (*mark, *passed));
        (passed >= LONG_LOG_LINES || marks.contains_key(&job)).then_some((job, mark))
    }));
    next.sort_by_key(|(job, _)| !marks.contains_key(job));
    next.into_iter().take(MARKS_MAX).collect()
}

fn key_range(source: &Descendant) -> RangeInclusive<MergeKey> {
    let (first, last) = lifetime(source);
    let mut end = MergeKey([u64::MAX; 6]);
    end.0[0] = last;
    MergeKey([first, 0, source.run.job.as_u64(), 0, 0, 0])..=end
}

/// Returns the first and the last millisecond of a child.
fn lifetime(source: &Descendant) -> (u64, u64) {
    let first = source.created.as_millis();
    (first, source.ended.map_or(u64::MAX, Timestamp::as_millis).max(first))
}

/// Output has the time of its TaskTracker's clock, which may be wrong, so a line is placed within its child's lifetime.
/// `rank` puts the end of a workflow after those of its children in the same millisecond.
fn key(source: &Descendant, rank: u64, (at, rank_in_run, tiebreaker): LineKey) -> MergeKey {
    let (first, last) = lifetime(source);
    let (at, job) = (at.as_millis(), source.run.job.as_u64());
    MergeKey([at.clamp(first, last), rank, job, at, rank_in_run.into(), tiebreaker])
}

impl fmt::Display for MergeCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.key)?;
        for (job, mark) in &self.marks {
            if let Some(((at, rank, tiebreaker), stored)) = mark.key.zip(mark.stored) {
                write!(
                    f,
                    "|{:x} {:x} {rank:x} {tiebreaker:x} {:x}",
                    job.as_u64(),
                    at.as_millis(),
                    stored.as_u64()
                )?;
            }
        }
        Ok(())
    }
}

impl FromStr for MergeCursor {
    type Err = ();

    fn from_str(text: &str) -> Result<MergeCursor, ()> {
        let mark = |part: &str| {
            let numbers: Option<Vec<u64>> =
                part.split(' ').map(|it| u64::from_str_radix(it, 16).ok()).collect();
            let [job, at, rank, tiebreaker, stored] = <[u64; 5]>::try_from(numbers?).ok()?;
            let key = Some((Timestamp::from_millis(at), rank.try_into().ok()?, tiebreaker));
            Some((JobId::from_u64(job), LogMark { key, stored: Some(Position::from_u64(stored)) }))
        };
        let mut parts = text.split('|');
        let key = parts.next().ok_or(())?.parse()?;
        Ok(MergeCursor { key, marks: parts.take(MARKS_MAX).map(mark).collect::<Option<_>>().ok_or(())? })
    }
}

#[cfg(test)]
mod tests;
