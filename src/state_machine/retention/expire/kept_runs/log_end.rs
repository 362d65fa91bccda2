//! Spares the end of a log whose lines have exceeded the limits of the job log.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

use raftsman_domain::{Position, RunId};

use super::{first_latest_of, runs_to_keep, steps, update};
use crate::ReadRows;
use crate::rules::failures::{self, FailureState};
use crate::schema::key::Key;
use crate::schema::limits::KEPT_LOG_BYTES_MAX;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;

/// Reading this many lines uses as much of a command's budget as deleting one.
const READS_PER_DELETION: usize = 8;

/// The ends of the logs that one command has examined. `None` stands for a log that is not kept.
#[derive(Default)]
pub(crate) struct LogEnds(BTreeMap<RunId, Option<Lines>>);

/// The position and size of each line, newest first.
type Lines = Vec<(Position, u64)>;

impl LogEnds {
    /// Purges the `expired` lines of a run, except for the end of a log that is kept. Returns how much of the budget it has
    /// used, which is all of it if lines may remain.
    pub(crate) fn purge(
        &mut self,
        change: &mut Change<'_>,
        run: RunId,
        expired: Range<Position>,
        budget: usize,
    ) -> Result<usize, BaseError> {
        let mut read = 0;
        let end: &Option<Lines> = match self.0.entry(run) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let end = if is_kept(change, run)? { Some(read_end(change, run)?) } else { None };
                read = end.as_ref().map_or(0, Vec::len);
                unknown.insert(end)
            }
        };
        let Some(end) = end else {
            return job_log::purge(change, run, expired.start, expired.end, budget);
        };
        // Lines that were the end of the log earlier may have been displaced since.
        let kept_from = end.last().map_or(expired.end, |(first, _)| expired.end.min(*first));
        let purged = job_log::purge(change, run, Position::MIN, kept_from, budget)?;
        if purged == budget {
            return Ok(budget);
        }
        let log_bytes =
            end.iter().filter(|(position, _)| *position < expired.end).map(|(_, bytes)| bytes).sum();
        update(change, run, |row| (row.log_bytes, row.log_end) = (log_bytes, expired.end))?;
        Ok((purged + read / READS_PER_DELETION).min(budget - 1))
    }
}

fn is_kept(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    if run.is_whole() {
        return Ok(false);
    }
    Ok(first_latest_of(change, run.job)?.is_some_and(|first| run.number >= first)
        || steps::may_exist(change) && steps::is_of_latest_run(change, run)?
        || is_kept_failure(change, run)?)
}

/// Whether the run is an open failure, or a failed child that explains one.
pub(super) fn is_kept_failure(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    if runs_to_keep(change) == 0 {
        return Ok(false);
    }
    let Some(row) = change.history_row(run)?.filter(|row| row.has_failed()) else { return Ok(false) };
    if change.indexes().dead_runs().group_of(row.ended, run).is_some() {
        return Ok(true);
    }
    let Some(job) = change.job(run.job)? else { return Ok(false) };
    Ok(failures::state(change, run, &row, &job.spec)? != FailureState::Closed)
}

/// Cleanup has so far purged only whole logs and lines before the end, so the rows from before this command will do.
fn read_end(change: &Change<'_>, run: RunId) -> Result<Lines, BaseError> {
    let (mut lines, mut total) = (Vec::new(), 0);
    let (from, to) = (Key::JobLog(run, Position::MIN), Key::JobLog(run, Position::MAX));
    for line in change.rows_before().scan_back(&from, &to) {
        let (Key::JobLog(_, position), Row::JobLog(row)) = line? else { continue };
        let bytes = job_log::line_bytes(&row);
        total += bytes;
        if total > KEPT_LOG_BYTES_MAX {
            break;
        }
        lines.push((position, bytes));
    }
    Ok(lines)
}
