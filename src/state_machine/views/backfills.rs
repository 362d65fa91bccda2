//! Finds the scheduled times that a job and its backfills have covered, and names a new backfill.

use std::ops::Range;
use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, Millis, RunId, Scope, TaskId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use crate::ReadRows;
use crate::rules::backfills::{
    CoveredTimes, VISITED_BACKFILLS_MAX, named_source, shares_scope, task_id, task_keys,
};
use crate::rules::runs::RunState;
use crate::rules::work::changed_work;
use crate::schema::key::Key;
use crate::schema::row::{FinalState, HistoryRow, JobRow, PeriodicRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The maximum work of the search for completed times, counted in rows of children.
const WORK_MAX: usize = 500_000;
/// The work of reading one backfill, which limits a search to 10,000 of them.
const WORK_PER_BACKFILL: usize = 50;

impl CoveredTimes {
    pub fn has_succeeded(&self, time: Timestamp) -> bool {
        self.record.contains(time) || self.succeeded.contains(&time)
    }

    /// Whether neither the record nor the retained runs reach back to this time.
    pub fn is_unrecorded(&self, time: Timestamp) -> bool {
        Some(time) <= self.record.incomplete_until && self.retained_since.is_none_or(|since| time < since)
    }

    /// Returns a success in `window` that may have stood for `time` before the schedule was moved.
    pub fn moved_success(
        &self,
        job: &JobRow,
        time: Timestamp,
        window: Range<Timestamp>,
    ) -> Option<Timestamp> {
        // Only an edit of the job or of a shifted job's calendar moves a time. A predecessor may have had other times too.
        let is_edited = time < job.updated;
        if !is_edited && job.spec.extension.shift == 0 {
            return None;
        }
        let was_scheduled = self.occurrences.range(..=time).next_back().is_some_and(|(first, state)| {
            *first == time || matches!(state, FinalState::Skipped { last, .. } if *last >= time)
        });
        if was_scheduled {
            return None;
        }
        let Range { start, end } = window;
        let mut retained = self.occurrences.range(start..end).map(|(time, _)| *time);
        let recorded = self.record.first_from(start).filter(|found| *found < end);
        let success = recorded.or_else(|| retained.find(|time| self.succeeded.contains(time)))?;
        // Only a backfill can have covered a time before the job's creation.
        (time >= job.created || success < job.created).then_some(success)
    }

    pub(crate) fn add(&mut self, other: CoveredTimes) {
        self.succeeded.extend(other.succeeded);
        self.in_progress.extend(other.in_progress);
        self.partly_done.extend(other.partly_done);
        self.in_doubt.extend(other.in_doubt);
    }

    pub(crate) fn add_run(
        &mut self,
        rows: &Rows<'_>,
        time: Timestamp,
        run: &HistoryRow,
    ) -> Result<(), BaseError> {
        if run.final_state == FinalState::Succeeded || run.extension.succeeded_late {
            self.succeeded.insert(time);
        } else if run.extension.outcome_unknown {
            self.in_doubt.insert(time);
        } else if rows.has_partial_work(run.extension.workflow, run.extension.store)? {
            self.partly_done.insert(time);
        }
        Ok(())
    }
}

/// Returns the time from which the job's own schedule may still start runs. A resume runs the occurrences that the spread is
/// still delaying.
pub fn unsettled_from(row: &PeriodicRow, now: Timestamp) -> Option<Timestamp> {
    if row.suspended && !row.extension.delay.is_zero() {
        return Some(now - row.extension.delay + Millis::new(1));
    }
    row.next_scheduled_time()
}

impl Rows<'_> {
    /// Returns the task id for a backfill of this range. If the latest one is still active, it is that one's task id, so
    /// that the submit finds it.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn backfill_task_id(
        &self,
        (job, spec): (JobId, &JobSpec),
        range: &Range<Timestamp>,
    ) -> Result<TaskId, BaseError> {
        let hash = xxh3_64(format!("{job} {} {}", range.start, range.end).as_bytes()) >> 16;
        let stem = format!("{hash:012x}");
        let (from, to) = task_keys(spec, &stem);
        let mut number = 0;
        if let Some(row) = self.scan_back(&from, &to).next()
            && let (Key::TaskKey(_, task), Row::TaskKey(latest)) = row?
        {
            let run = self.job_view(latest)?.and_then(|view| view.run);
            if run.is_some_and(|run| matches!(run.state, RunState::Active(_))) {
                return Ok(task);
            }
            let digits = task.as_str().rsplit_once(stem.as_str()).map_or("", |(_, digits)| digits);
            number = u16::from_str_radix(digits, 16).map_or(0, |latest| latest.saturating_add(1));
        }
        Ok(task_id(spec, &format!("{stem}{number:04x}")))
    }

    /// Returns the scheduled times in `range` that the job's retained runs and backfills cover, or `None` if there is too
    /// much to search. An active backfill of exactly this range is not counted as in progress, because a submit finds it.
    pub fn covered_times(
        &self,
        (job, spec): (JobId, &JobSpec),
        range: &Range<Timestamp>,
    ) -> Result<Option<CoveredTimes>, BaseError> {
        let mut covered = CoveredTimes { record: self.successful_times(job)?, ..CoveredTimes::default() };
        let (from, to) = (Key::History(RunId { job, number: 0 }), Key::History(RunId::of_whole(job)));
        for (scanned, row) in self.scan_back(&from, &to).enumerate() {
            let (_, Row::History(row)) = row? else { continue };
            // Dead runs are retained for longer than the others.
            if row.final_state == FinalState::Succeeded {
                covered.retained_since = Some(row.due);
            }
            if !row.manual && row.due < range.end {
                covered.occurrences.insert(row.due, row.final_state);
            }
            // All earlier runs were created before the range began.
            if row.ended < range.start {
                break;
            }
            if scanned >= WORK_MAX {
                return Ok(None);
            }
            if range.contains(&row.planned()) {
                covered.add_run(self, row.planned(), &row)?;
            }
        }
        for (_, run) in self.active_rows(job)? {
            covered.has_active_run = true;
            covered.in_progress.extend(Some(run.planned()).filter(|time| range.contains(time)));
        }
        let (same_range, mut work) = (self.backfill_task_id((job, spec), range)?, 0);
        for backfill in self.backfill_candidates((job, spec), WORK_MAX / WORK_PER_BACKFILL + 1)? {
            work += WORK_PER_BACKFILL;
            if let Some(row) = self.job(backfill)?
                && self.does_work_of(&row.spec, job, spec)?
            {
                let mut found = CoveredTimes::default();
                work += self.read_coverage((backfill, &row), range, &mut found)?;
                if (&row.spec.node_group, &row.spec.task_id) == (&spec.node_group, &same_range) {
                    found.in_progress.clear();
                }
                covered.add(found);
            }
            if work > WORK_MAX {
                return Ok(None);
            }
        }
        Ok(Some(covered))
    }

    /// Whether a backfill belongs to the job, or to an earlier one with the same task key and work.
    fn does_work_of(&self, backfill: &JobSpec, job: JobId, spec: &JobSpec) -> Result<bool, BaseError> {
        let Some(source) = named_source(backfill) else { return Ok(false) };
        let is_predecessor = |earlier: Arc<JobRow>| {
            (&earlier.spec.node_group, &earlier.spec.task_id) == (&spec.node_group, &spec.task_id)
                && shares_scope(backfill, spec)
                && changed_work(self.meta().feature_level, &earlier.spec, spec).is_empty()
        };
        Ok(source == job || source < job && self.job(source)?.is_some_and(is_predecessor))
    }

    /// Returns the last scheduled time in the job's retained history.
    pub fn last_scheduled_time(&self, job: JobId) -> Result<Option<Timestamp>, BaseError> {
        let (from, to) = (Key::History(RunId { job, number: 0 }), Key::History(RunId::of_whole(job)));
        for row in self.scan_back(&from, &to).take(WORK_MAX) {
            if let (_, Row::History(row)) = row?
                && !row.manual
            {
                let FinalState::Skipped { last, .. } = row.final_state else { return Ok(Some(row.due)) };
                return Ok(Some(last));
            }
        }
        Ok(None)
    }

    /// Returns up to `limit` of the job's retained backfills that are within `scope`, newest first.
    pub fn newest_backfills(&self, id: JobId, scope: &Scope, limit: usize) -> Result<Vec<JobId>, BaseError> {
        let Some(job) = self.job(id)? else { return Ok(Vec::new()) };
        let mut candidates = self.backfill_candidates((id, &job.spec), VISITED_BACKFILLS_MAX)?;
        candidates.sort_unstable();
        let mut found = Vec::new();
        while found.len() < limit
            && let Some(candidate) = candidates.pop()
        {
            let is_wanted =
                |row: Arc<JobRow>| named_source(&row.spec) == Some(id) && scope.has_job(&row.spec);
            if self.job(candidate)?.is_some_and(is_wanted) {
                found.push(candidate);
            }
        }
        Ok(found)
    }
}
