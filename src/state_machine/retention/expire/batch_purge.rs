//! Purges the oldest runs of all node groups as one batch: first their log lines, then their entries in the index of finished runs,
//! then the runs and their jobs. It replaces the purge group by group from feature level 11 on.

use raftsman_domain::{NodeGroup, RunId, Timestamp};

use super::{RunPurge, kept_runs, range_deletes, run_lines};
use crate::ReadRows;
use crate::schema::effect::Effect;
use crate::schema::finished_index::FinishedBatch;
use crate::schema::key::Key;
use crate::schema::limits::EXPIRE_RANGE_RUNS_MAX;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The command must not have changed anything yet.
pub(super) fn purge(change: &mut Change<'_>) -> Result<(), BaseError> {
    let (tables, mut groups, mut runs) = (change.tables_before(), Vec::new(), Vec::new());
    for (group, excess_bytes) in tables.groups_to_purge() {
        if runs.len() == EXPIRE_RANGE_RUNS_MAX {
            break;
        }
        match tables.runs_to_purge(&group, excess_bytes, EXPIRE_RANGE_RUNS_MAX - runs.len())?.len() {
            // The group only seemed to have old runs.
            0 => {
                let since = change.first_finished(&group, change.retained_runs().since(&group))?;
                change.retained_runs().set_since(&group, since);
            }
            count => groups.push(OldestRuns::take(change, group, count, &mut runs)?),
        }
    }
    runs.sort_unstable();
    let is_full = runs.len() == EXPIRE_RANGE_RUNS_MAX;
    let latest = kept_runs::take_latest(change, &mut runs)?;
    let jobs_with_lines = run_lines::purge(change, &runs)?;
    if jobs_with_lines.is_none() || is_full {
        change.effect(Effect::MoreToExpire);
    }
    let Some(jobs_with_lines) = jobs_with_lines else { return Ok(()) };
    let bytes = groups.into_iter().map(|oldest| oldest.purge(change)).sum::<Result<u64, _>>()?;
    kept_runs::keep(change, &latest)?;
    let (end_markers, finished): (Vec<RunId>, _) = runs.iter().partition(|run| run.is_whole());
    let mut others = range_deletes::purge_jobs(change, finished, Some(&jobs_with_lines))?;
    others.extend(end_markers);
    let may_have_lines = |job| jobs_with_lines.contains(&job);
    RunPurge::new().purge_individually(change, others, may_have_lines)?;
    range_deletes::cover_large_rows(change, &runs, bytes)
}

/// The oldest finished runs of a node group.
pub(super) struct OldestRuns {
    group: NodeGroup,
    /// The rows of the finished-run index that lose all their runs, and their total size.
    emptied: Vec<Key>,
    emptied_bytes: u64,
    /// The remainder of the last row, if it loses only some of its runs.
    rest: Option<FinishedBatch>,
    pub(super) last_ended: Timestamp,
    /// The number of runs. It excludes the end markers of jobs, which the index also contains.
    runs: u64,
}

impl OldestRuns {
    /// Appends up to `count` of the group's oldest runs to `runs`.
    pub(super) fn take(
        change: &Change<'_>,
        group: NodeGroup,
        count: usize,
        runs: &mut Vec<RunId>,
    ) -> Result<OldestRuns, BaseError> {
        let (before, since) = (runs.len(), change.retained_runs().since(&group));
        let (mut emptied, mut emptied_bytes, mut rest, mut last_ended) = (Vec::new(), 0, None, since);
        for mut row in change.finished(&group, since, Timestamp::MAX, count)? {
            let purged = row.runs.len().min(before + count - runs.len());
            runs.extend(row.runs.drain(..purged));
            last_ended = row.at;
            if row.runs.is_empty() {
                emptied.push(Key::Finished(group.clone(), row.at, row.first));
                emptied_bytes += row.bytes;
            } else {
                rest = Some(row);
            }
        }
        let runs = runs[before..].iter().filter(|run| !run.is_whole()).count() as u64;
        Ok(OldestRuns { group, emptied, emptied_bytes, rest, last_ended, runs })
    }

    /// Removes the runs from the index of finished runs, and returns their size.
    pub(super) fn purge(self, change: &mut Change<'_>) -> Result<u64, BaseError> {
        let before = change.group_row(&self.group)?.map_or(0, |row| row.extension.finished_bytes);
        range_deletes::delete_adjacent(change, &self.emptied, Key::clone, None)?;
        self.rest.map_or(Ok(()), |rest| change.rewrite_finished(&self.group, rest))?;
        change.retained_runs().set_since(&self.group, self.last_ended);
        let mut left = 0;
        change.count(&self.group, |row| {
            row.retained -= self.runs;
            row.extension.finished_bytes -= self.emptied_bytes;
            left = row.extension.finished_bytes;
        })?;
        Ok(before - left)
    }
}
