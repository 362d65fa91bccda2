//! Purges the job log lines of many runs at once. It reads them in few scans and deletes adjacent lines as a range, because a scan
//! for each run and a tombstone for each line would cost more than running the jobs did.

use std::collections::BTreeSet;
use std::ops::Bound;

use raftsman_domain::{JobId, Position, RunId};

use super::range_deletes::delete_adjacent;
use crate::schema::key::Key;
use crate::schema::limits::EXPIRE_LINES_MAX;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::job_log::line_bytes;
use crate::tables::transaction::Change;
use crate::threshold::Threshold;

/// After this many lines of other runs in a row, a new scan is cheaper than reading on.
const SKIPPED_LINES_MAX: Threshold = Threshold { normal: 64, small: 2 };

/// Purges the lines of the sorted `runs`. The command must not have changed the job log yet.
///
/// Returns those of their jobs that have lines about the job itself, or `None` if there were too many lines for one command.
pub(super) fn purge(change: &mut Change<'_>, runs: &[RunId]) -> Result<Option<BTreeSet<JobId>>, BaseError> {
    let of_job =
        |runs: &[RunId]| runs.iter().copied().chain([RunId::of_whole(runs[0].job)]).collect::<Vec<_>>();
    let wanted: Vec<RunId> = runs.chunk_by(|one, other| one.job == other.job).flat_map(of_job).collect();
    let (mut sweep, mut wanted) = (Sweep::default(), &wanted[..]);
    while !wanted.is_empty() && !sweep.is_full {
        wanted = sweep.scan(change, wanted)?;
        sweep.delete_lines(change)?;
    }
    Ok((!sweep.is_full).then_some(sweep.jobs_with_lines))
}

#[derive(Default)]
struct Sweep {
    /// The adjacent lines that are not deleted yet.
    lines: Vec<(RunId, Position)>,
    purged: usize,
    is_full: bool,
    jobs_with_lines: BTreeSet<JobId>,
}

impl Sweep {
    /// Reads on from the first wanted run for as long as that is worthwhile. Returns the runs that it did not reach.
    fn scan<'a>(
        &mut self,
        change: &mut Change<'_>,
        mut wanted: &'a [RunId],
    ) -> Result<&'a [RunId], BaseError> {
        let (Some(first), Some(last)) = (wanted.first(), wanted.last()) else { return Ok(wanted) };
        let (from, to) = (Key::JobLog(*first, Position::MIN), Key::JobLog(*last, Position::MAX));
        let mut skipped = 0;
        for line in change.rows_before().scan_undecoded(Bound::Included(&from), &to) {
            let (key @ Key::JobLog(run, position), row) = line? else { continue };
            wanted = &wanted[wanted.iter().take_while(|wanted| **wanted < run).count()..];
            if wanted.first() == Some(&run) && run.is_whole() {
                self.jobs_with_lines.insert(run.job);
                wanted = &wanted[wanted.iter().take_while(|wanted| **wanted == run).count()..];
            }
            if wanted.first() != Some(&run) {
                self.delete_lines(change)?;
                skipped += 1;
                if skipped > SKIPPED_LINES_MAX.get() {
                    return Ok(wanted);
                }
                continue;
            }
            // The lines that one command wrote have consecutive positions, and share a retention record. They go together.
            let previous = (run, Position::from_u64(position.as_u64().wrapping_sub(1)));
            if self.lines.last() != Some(&previous) {
                self.is_full = self.purged >= EXPIRE_LINES_MAX.get();
                if self.is_full {
                    return Ok(wanted);
                }
                change.delete(Key::LogAge(position, run))?;
            }
            if let Row::JobLog(row) = row.read(&key)? {
                *change.job_log_bytes() -= line_bytes(&row);
            }
            self.lines.push((run, position));
            (self.purged, skipped) = (self.purged + 1, 0);
        }
        Ok(&[])
    }

    fn delete_lines(&mut self, change: &mut Change<'_>) -> Result<(), BaseError> {
        delete_adjacent(change, &self.lines, |(run, position)| Key::JobLog(*run, *position), None)?;
        self.lines.clear();
        Ok(())
    }
}
