//! The stored lines of the job log: output of user code, and events that no other row records. All lines are
//! written and deleted through this module, so that it can track their total size and find the oldest ones.

use std::ops::{Bound, Range};

use raftsman_domain::{JobId, Position, RunId, Timestamp};

use super::base_store::BaseError;
use super::state::Tables;
use super::transaction::Change;
use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::row::{JobLogKind, JobLogRow, LogAgeRow, Row};

/// The approximate size of a line without its text: its key, its row's frame and its share of a retention
/// record.
const LINE_BYTES: u64 = 64;
const END_OF_RECORDS: Key = Key::LogAge(Position::MAX, RunId { job: JobId(Position::MIN), number: 0 });

/// Returns the size that a line counts towards `Limits::job_log_bytes_max`.
pub(crate) fn line_bytes(row: &JobLogRow) -> u64 {
    let text = match &row.kind {
        JobLogKind::Biz { text, .. } => text.len() as u64,
        JobLogKind::Operation { requester, .. } => requester.reason.len() as u64,
        JobLogKind::BizDropped { .. } | JobLogKind::StaleCompletion { .. } => 0,
    };
    LINE_BYTES + text
}

/// Writes the lines of one command about one run. They share a retention record and expire together.
#[derive(Debug)]
pub(crate) struct LineWriter {
    run: RunId,
    /// The positions of the first and the last line.
    written: Option<(Position, Position)>,
}

impl LineWriter {
    pub(crate) fn for_run(run: RunId) -> LineWriter {
        LineWriter { run, written: None }
    }

    pub(crate) fn add(&mut self, change: &mut Change<'_>, row: JobLogRow) -> Position {
        let position = change.new_id();
        *change.job_log_bytes() += line_bytes(&row);
        change.put_new(Key::JobLog(self.run, position), Row::JobLog(Box::new(row)));
        let first = self.written.map_or(position, |(first, _)| first);
        self.written = Some((first, position));
        position
    }

    pub(crate) fn finish(self, change: &mut Change<'_>) {
        if let Some((first, last)) = self.written {
            let row = LogAgeRow { at: change.now(), last };
            change.put_new(Key::LogAge(first, self.run), Row::LogAge(row));
        }
    }
}

/// Writes one line.
pub(crate) fn write(change: &mut Change<'_>, run: RunId, row: JobLogRow) -> Position {
    let mut lines = LineWriter::for_run(run);
    let position = lines.add(change, row);
    lines.finish(change);
    position
}

/// Overwrites a line with updated content. Returns false if the line was purged.
pub(crate) fn rewrite(
    change: &mut Change<'_>,
    run: RunId,
    position: Position,
    row: &JobLogRow,
) -> Result<bool, BaseError> {
    let Some(old) = change.job_log_row(run, position)? else { return Ok(false) };
    *change.job_log_bytes() += line_bytes(row);
    *change.job_log_bytes() -= line_bytes(&old);
    change.put_untyped(Key::JobLog(run, position), Row::JobLog(Box::new(row.clone())))?;
    Ok(true)
}

/// Whether the job log has any line in the key range that covers these runs and their jobs. One scan of the
/// range costs as much as a scan for a single run.
pub(crate) fn has_lines_in_range(change: &Change<'_>, runs: &[RunId]) -> Result<bool, BaseError> {
    let (Some(first), Some(last)) = (runs.iter().min(), runs.iter().max()) else { return Ok(false) };
    let (from, to) =
        (Key::JobLog(*first, Position::MIN), Key::JobLog(RunId::of_whole(last.job), Position::MAX));
    Ok(!change.scan(&from, &to, 1)?.is_empty())
}

/// Purges at most `limit` lines about a run and returns their number.
pub(crate) fn purge(
    change: &mut Change<'_>,
    run: RunId,
    from: Position,
    to: Position,
    limit: usize,
) -> Result<usize, BaseError> {
    let lines = change.scan(&Key::JobLog(run, from), &Key::JobLog(run, to), limit)?;
    let purged = lines.len();
    for (key, row) in lines {
        if let Row::JobLog(row) = row {
            *change.job_log_bytes() -= line_bytes(&row);
        }
        change.delete(key)?;
    }
    Ok(purged)
}

/// Returns a lower bound for the positions of the retention records. New records have higher positions than all earlier ones.
fn first_record(tables: &Tables) -> Result<Position, BaseError> {
    let mut from = tables.log_ages_from.lock();
    let start = Key::LogAge(*from, RunId::default());
    *from = match tables.scan(Bound::Included(&start), &END_OF_RECORDS).next().transpose()? {
        Some((Key::LogAge(first, _), _)) => first,
        Some(_) | None => Position::new(tables.meta.id_base + tables.meta.applied, 0),
    };
    Ok(*from)
}

/// Purges the oldest lines until none is older than `oldest_retained` and the rest fit in `bytes_max`.
/// Returns false if it used up `budget` row deletions. `purge_lines` handles the lines of one retention record, and returns how
/// much of the remaining budget it has used.
pub(crate) fn purge_old(
    change: &mut Change<'_>,
    oldest_retained: Timestamp,
    bytes_max: u64,
    mut budget: usize,
    mut purge_lines: impl FnMut(&mut Change<'_>, RunId, Range<Position>, usize) -> Result<usize, BaseError>,
) -> Result<bool, BaseError> {
    let (from, to) = (Key::LogAge(first_record(change.tables_before())?, RunId::default()), END_OF_RECORDS);
    // Fast path: this runs many times per second while runs are being purged, and the oldest line usually
    // stays.
    let is_old = |(_, row): &(Key, Row)| matches!(row, Row::LogAge(row) if row.at < oldest_retained);
    if *change.job_log_bytes() <= bytes_max && !change.scan(&from, &to, 1)?.iter().any(is_old) {
        return Ok(true);
    }
    for (key, row) in change.scan(&from, &to, budget)? {
        let (Key::LogAge(first, run), Row::LogAge(row)) = (&key, row) else { continue };
        if row.at >= oldest_retained && *change.job_log_bytes() <= bytes_max {
            return Ok(true);
        }
        let end = Position::from_u64(row.last.as_u64().saturating_add(1));
        budget -= purge_lines(change, *run, *first..end, budget)?;
        if budget == 0 {
            return Ok(false);
        }
        budget -= 1;
        change.delete(key)?;
        if budget == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}
