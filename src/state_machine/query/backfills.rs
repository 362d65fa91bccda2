//! Finds the backfills of a periodic job, and the scheduled times that they have completed or are working on.
//!
//! A backfill is an ordinary job whose [`BackfillOrigin`] names the periodic job. Its task id serves as the index: it is
//! `TASK-backfill-HASHNUMBER`, where the hash covers the job and the range. Each backfill of a range has its own number,
//! because a task key leads only to its last holder.

mod definition;
mod description;
mod partial_work;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::sync::Arc;

use raftsman_domain::{BackfillOrigin, Children, JobId, JobSpec, Millis, RunId, Scope, TaskId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use super::listing::Order;
use super::lookup::{RunState, RunView};
use super::work::changed_work;
use crate::schema::key::Key;
use crate::schema::row::{FinalState, HistoryRow, JobRow, PeriodicRow, Row};
use crate::schema::run_summary::SuccessfulTimes;
use crate::schema::workflow::{TreePart, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

pub use definition::backfill_job;
pub use description::description;

/// Separates the job's task id from the suffix.
const TASK_INFIX: &str = "-backfill-";
/// The part of the job's task id that fits into 64 characters together with the suffix.
const TASK_PREFIX_CHARS: usize = 38;
/// The maximum work of the search for completed times, counted in rows of children.
const WORK_MAX: usize = 500_000;
/// The work of reading one backfill, which limits a search to 10,000 of them.
const WORK_PER_BACKFILL: usize = 50;
/// The backfills of a job that one retry or plan examines.
const VISITED_BACKFILLS_MAX: usize = 1024;
/// It examines no further backfill once it has read this many rows.
const VISITED_ROWS_MAX: usize = 100_000;
/// Decoding this many scheduled times of a definition counts as one row.
const TIMES_PER_ROW: usize = 16;
/// The number of most recent runs of a backfill that are searched for one that started.
const RUNS_MAX: usize = 16;

/// What has been done about the scheduled times of a job.
#[derive(Debug, Default)]
pub struct CoveredTimes {
    pub record: SuccessfulTimes,
    /// The successes of retained runs and backfills, which may precede the record.
    pub succeeded: BTreeSet<Timestamp>,
    /// The times that an active run or backfill is executing or is going to execute.
    pub in_progress: BTreeSet<Timestamp>,
    /// The times of unsuccessful runs with checkpoints or successful steps.
    pub partly_done: BTreeSet<Timestamp>,
    /// The times of runs with an unknown outcome.
    pub in_doubt: BTreeSet<Timestamp>,
    /// The job's successful runs are retained from this time on.
    pub retained_since: Option<Timestamp>,
    pub has_active_run: bool,
    /// The outcomes of the job's retained occurrences. A skipped range is listed under its first time.
    pub occurrences: BTreeMap<Timestamp, FinalState>,
}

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
        if run.final_state == FinalState::Succeeded {
            self.succeeded.insert(time);
        } else if run.extension.outcome_unknown {
            self.in_doubt.insert(time);
        } else if rows.has_partial_work(run.extension.workflow, run.extension.store)? {
            self.partly_done.insert(time);
        }
        Ok(())
    }
}

/// Locates the children of a backfill that has started.
pub(crate) struct BackfillChildren {
    pub(crate) times: Arc<Vec<Timestamp>>,
    workflow: WorkflowId,
    slot: u32,
    /// The run that worked on the children last, and the number of children that it has reached.
    reached: (RunId, u32),
}

/// Whether a job with this task id can be a backfill or one of its children.
pub(crate) fn has_backfill_name(spec: &JobSpec) -> bool {
    spec.task_id.as_str().contains(TASK_INFIX)
}

/// Returns the scheduled times of a backfill, or `None` for any other job.
pub(crate) fn planned_times(spec: &JobSpec) -> Option<&Arc<Vec<Timestamp>>> {
    let step = spec.extension.workflow.as_ref()?.steps.first()?;
    if let Children::PlannedTimes(times) = &step.fan_out.children { Some(times) } else { None }
}

/// Returns the origin of a backfill, or `None` for any other job.
pub(crate) fn origin(backfill: &JobSpec) -> Option<BackfillOrigin> {
    planned_times(backfill)?;
    backfill.extension.backfill.or_else(|| description::parse_origin(&backfill.extension.description))
}

/// Returns the scheduled times of a backfill that was asked to run only missing ones.
pub(crate) fn missing_times(spec: &JobSpec) -> Option<&Arc<Vec<Timestamp>>> {
    planned_times(spec).filter(|_| origin(spec).is_some_and(|origin| origin.missing_only))
}

/// Returns the periodic job of a backfill.
pub(crate) fn named_source(backfill: &JobSpec) -> Option<JobId> {
    origin(backfill).map(|origin| origin.job)
}

/// Whether every token that reaches the backfill also reaches the job. Either of them can be moved, and the description of an
/// old backfill can name any job.
pub(crate) fn shares_scope(backfill: &JobSpec, job: &JobSpec) -> bool {
    (&backfill.node_group, &backfill.kind) == (&job.node_group, &job.kind)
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
            if let Some(row) = self.job_row(backfill)?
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
        Ok(source == job || source < job && self.job_row(source)?.is_some_and(is_predecessor))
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

    /// Returns the active run of each backfill of a periodic job.
    pub(crate) fn active_backfills(&self, id: JobId) -> Result<Vec<RunId>, BaseError> {
        /// Bounds the work of one command. Retention removes the ended backfills, which count too.
        const EXAMINED_MAX: usize = 1024;
        let mut runs = Vec::new();
        let Some(job) = self.job_row(id)?.filter(|job| job.spec.is_periodic()) else { return Ok(runs) };
        for backfill in self.backfill_candidates((id, &job.spec), EXAMINED_MAX)? {
            if let Some((run, _)) = self.active_rows(backfill)?.pop()
                && let Some(row) = self.job_row(backfill)?
                && named_source(&row.spec) == Some(id)
                && shares_scope(&row.spec, &job.spec)
            {
                runs.push(run);
            }
        }
        Ok(runs)
    }

    /// Returns up to `limit` jobs that are named like backfills of this one, also from before it was moved or renamed. Other
    /// jobs can have the same start of their task id, so the caller must check [`named_source`].
    pub(crate) fn backfill_candidates(
        &self,
        (job, spec): (JobId, &JobSpec),
        limit: usize,
    ) -> Result<Vec<JobId>, BaseError> {
        let mut names = BTreeSet::from([task_keys(spec, "")]);
        if let Some(row) = self.job_row(job)? {
            names.extend(self.revisions_since(job, &row, 1)?.iter().map(|old| task_keys(&old.spec, "")));
        }
        let mut found = Vec::new();
        for (from, to) in &names {
            for row in self.scan(Bound::Included(from), to).take(limit - found.len()) {
                if let (_, Row::TaskKey(backfill)) = row? {
                    found.push(backfill);
                }
            }
        }
        Ok(found)
    }

    /// Returns up to `limit` of the job's retained backfills that are within `scope`, newest first.
    pub fn newest_backfills(&self, id: JobId, scope: &Scope, limit: usize) -> Result<Vec<JobId>, BaseError> {
        let Some(job) = self.job_row(id)? else { return Ok(Vec::new()) };
        let mut candidates = self.backfill_candidates((id, &job.spec), VISITED_BACKFILLS_MAX)?;
        candidates.sort_unstable();
        let mut found = Vec::new();
        while found.len() < limit
            && let Some(candidate) = candidates.pop()
        {
            let is_wanted =
                |row: Arc<JobRow>| named_source(&row.spec) == Some(id) && scope.has_job(&row.spec);
            if self.job_row(candidate)?.is_some_and(is_wanted) {
                found.push(candidate);
            }
        }
        Ok(found)
    }

    /// Reports what each backfill of the job covers in `range`. `apply` uses it, so its limits need a feature level to change.
    pub(crate) fn visit_backfills(
        &self,
        (id, spec): (JobId, &JobSpec),
        range: &Range<Timestamp>,
        mut visit: impl FnMut(JobId, &JobRow, CoveredTimes),
    ) -> Result<(), BaseError> {
        let mut read = 0;
        // A backfill continues after its job has got another node group or kind.
        let revisions =
            self.job_row(id)?.map(|job| self.revisions_since(id, &job, 1)).transpose()?.unwrap_or_default();
        for backfill in self.backfill_candidates((id, spec), VISITED_BACKFILLS_MAX)? {
            let Some(job) = self.job_row(backfill)? else { continue };
            if named_source(&job.spec) != Some(id)
                || !revisions.iter().any(|old| shares_scope(&job.spec, &old.spec))
            {
                continue;
            }
            let mut times = CoveredTimes::default();
            read += self.read_coverage((backfill, &job), range, &mut times)?;
            visit(backfill, &job, times);
            if read > VISITED_ROWS_MAX {
                break;
            }
        }
        Ok(())
    }

    /// Reads the times in `range` that one backfill covers. Returns the work that it took.
    pub(crate) fn read_coverage(
        &self,
        (backfill, job): (JobId, &JobRow),
        range: &Range<Timestamp>,
        covered: &mut CoveredTimes,
    ) -> Result<usize, BaseError> {
        let Some(times) = planned_times(&job.spec) else { return Ok(0) };
        let [first, end] = [range.start, range.end].map(|limit| times.partition_point(|time| *time < limit));
        let work = times.len() / TIMES_PER_ROW + end.saturating_sub(first);
        if first >= end {
            return Ok(work);
        }
        let runs = self.runs(backfill, Order::Newest, None, RUNS_MAX)?.rows;
        let continuing =
            runs.iter().find(|run| matches!(&run.state, RunState::Active(run) if run.stop.is_none()));
        if continuing.is_some() {
            covered.in_progress.extend(&times[first..end]);
        }
        let Some(id) = runs.iter().find_map(RunView::workflow) else { return Ok(work) };
        let Some(children) = self.backfill_children(id)? else { return Ok(work) };
        let has_unknown_outcome = runs
            .iter()
            .any(|run| matches!(&run.state, RunState::Ended(row) if row.extension.outcome_unknown));
        let [from, to] = [first, end].map(|index| children.key(index));
        for child in self.scan(Bound::Included(&from), &to) {
            let (Key::Tree(_, TreePart::Child(_, _, index)), Row::Child(child)) = child? else { continue };
            let Some(time) = times.get(index as usize) else { continue };
            let (run, reached) = children.reached;
            if child.end.is_none() {
                covered.in_progress.insert(*time);
            } else if child.has_succeeded() {
                covered.in_progress.remove(time);
                covered.succeeded.insert(*time);
            } else {
                if index < reached && continuing.is_some_and(|active| active.id == run) {
                    // The child failed in the active run, which will not repeat it.
                    covered.in_progress.remove(time);
                }
                if self.is_child_in_doubt(&child)?.unwrap_or(has_unknown_outcome) {
                    covered.in_doubt.insert(*time);
                } else if self.child_has_partial_work(id, &child)? {
                    covered.partly_done.insert(*time);
                }
            }
        }
        Ok(work)
    }

    pub(crate) fn backfill_children(&self, id: WorkflowId) -> Result<Option<BackfillChildren>, BaseError> {
        let Some((definition, progress)) = self.definition(id)?.zip(self.workflow(id)?) else {
            return Ok(None);
        };
        let Some((step, row)) = definition.steps.first().zip(progress.steps.first()) else { return Ok(None) };
        let Children::PlannedTimes(times) = &step.fan_out.children else { return Ok(None) };
        let (times, reached) = (Arc::clone(times), (progress.run, row.next));
        Ok(Some(BackfillChildren { times, workflow: id, slot: row.slot, reached }))
    }
}

impl BackfillChildren {
    /// Whether the backfill has a successful child for this scheduled time.
    pub(crate) fn has_completed(&self, rows: &Rows<'_>, time: Timestamp) -> Result<bool, BaseError> {
        let Ok(index) = self.times.binary_search(&time) else { return Ok(false) };
        Ok(matches!(rows.get(&self.key(index))?, Some(Row::Child(child)) if child.has_succeeded()))
    }

    fn key(&self, index: usize) -> Key {
        let index = u32::try_from(index).unwrap_or(u32::MAX);
        Key::Tree(self.workflow.tree, TreePart::Child(self.workflow.node, self.slot, index))
    }
}

/// Returns the half-open range of the task keys whose suffix starts with `stem` and continues in hexadecimal digits.
fn task_keys(spec: &JobSpec, stem: &str) -> (Key, Key) {
    let key = |next: char| Key::TaskKey(spec.node_group.clone(), task_id(spec, &format!("{stem}{next}")));
    (key('0'), key('g'))
}

fn task_id(spec: &JobSpec, suffix: &str) -> TaskId {
    let prefix: String = spec.task_id.as_str().chars().take(TASK_PREFIX_CHARS).collect();
    TaskId::new(format!("{prefix}{TASK_INFIX}{suffix}")).expect("the id is short and its prefix is valid")
}
