//! Reads the log of a run together with those of its descendants, and reports the children that are missing from it.

use std::sync::Arc;

use raftsman_domain::{RunId, Timestamp};
use raftsman_protocol::pb;
use raftsman_state_machine::{BaseError, LogEvent, LogView, Order, Rows};

use super::descendants::{ChildPath, Descendant, Descendants};
use super::log_merge::{Lines, Merge, MergeKey};
use super::logs::{self, LineFilter};

/// The bytes that one page may read. It is enough for the largest parallel fan-out with 30 short lines for each child.
const READ_BYTES_MAX: usize = 32 << 20;
/// What a run and a line count towards that limit, besides their text.
const RUN_BYTES: usize = 2 << 10;
const LINE_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct MergedPage {
    pub(super) entries: Vec<pb::JobLogEntry>,
    pub(super) next: Option<MergeKey>,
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
    from: Option<MergeKey>,
    limit: usize,
) -> Result<Option<MergedPage>, BaseError> {
    let is_visible = rows.job_row(run.job)?.is_some_and(|job| criteria.scope.has_job(&job.spec));
    let Some(view) = rows.run(run)?.filter(|_| is_visible) else { return Ok(None) };
    let Descendants { found: mut sources, incomplete, continued_by } = Descendants::of(rows, &view)?;
    sources.push(Descendant { run, path: ChildPath::default(), created: Timestamp::ZERO, ended: None });
    let (log_start, mut gaps) = (rows.job_log_start()?, vec![None; sources.len()]);

    let read = |position: usize| -> Result<_, BaseError> {
        let (source, mut lines) = (&sources[position], Lines { matching: Vec::new(), cost: RUN_BYTES });
        let Some((job, view)) = rows.job_row(source.run.job)?.zip(rows.run(source.run)?) else {
            gaps[position] = Some(Gap::Expired);
            return Ok(lines);
        };
        if !criteria.scope.has_job(&job.spec) {
            gaps[position] = Some(Gap::OutOfScope);
            return Ok(lines);
        }
        let has_steps = view.workflow().is_some();
        for line in rows.run_log(source.run)? {
            lines.cost += LINE_BYTES + if let LogEvent::Biz(_, text) = &line.event { text.len() } else { 0 };
            if source.run != run && line.event == LogEvent::Sent && line.at < log_start {
                gaps[position] = Some(Gap::Expired);
            }
            if criteria.selects(&job.spec, &line) {
                let closes_steps = has_steps && matches!(line.event, LogEvent::FinalState(..));
                let rank = if closes_steps { u64::MAX - source.path.depth() as u64 } else { 0 };
                lines.matching.push((key(source, rank, &line), (position, Arc::clone(&job), line)));
            }
        }
        Ok(lines)
    };
    let ranges = sources.iter().map(|source| {
        let (first, last) = lifetime(source);
        let mut end = MergeKey([u64::MAX; 6]);
        end.0[0] = last;
        MergeKey([first, 0, source.run.job.as_u64(), 0, 0, 0])..=end
    });
    let merged = Merge { order, from, limit, budget: READ_BYTES_MAX }.page(ranges, read)?;

    let mut page = MergedPage { next: merged.next, ..MergedPage::default() };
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

/// Returns the first and the last millisecond of a child.
fn lifetime(source: &Descendant) -> (u64, u64) {
    let first = source.created.as_millis();
    (first, source.ended.map_or(u64::MAX, Timestamp::as_millis).max(first))
}

/// Output has the time of its TaskTracker's clock, which may be wrong, so a line is placed within its child's lifetime.
/// `rank` puts the end of a workflow after those of its children in the same millisecond.
fn key(source: &Descendant, rank: u64, line: &LogView) -> MergeKey {
    let ((first, last), (at, rank_in_run, tiebreaker)) = (lifetime(source), line.sort_key());
    let (at, job) = (at.as_millis(), source.run.job.as_u64());
    MergeKey([at.clamp(first, last), rank, job, at, rank_in_run.into(), tiebreaker])
}
