//! Finds the backfills of a periodic job, and the scheduled times that they have completed.
//!
//! A backfill is an ordinary job, so only its names connect it with the periodic job. Its task id is
//! `TASK-backfill-HASHNUMBER`, where the hash covers the job and the range. Each backfill of a range has its own number,
//! because a task key leads only to its last holder. Its description starts with the id of the periodic job.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};

use raftsman_domain::{Children, JobId, JobSpec, TaskId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use super::listing::Order;
use super::lookup::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::schema::workflow::TreePart;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The part of the job's task id that fits into 64 characters together with the suffix.
const TASK_PREFIX_CHARS: usize = 38;
/// The maximum work of the search for completed times, counted in rows of children.
const WORK_MAX: usize = 500_000;
/// The work of reading one backfill, which limits a search to 10,000 of them.
const WORK_PER_BACKFILL: usize = 50;
/// Decoding this many scheduled times of a definition counts as one row.
const TIMES_PER_ROW: usize = 16;
/// The number of most recent runs of a backfill that are searched for one that started.
const RUNS_MAX: usize = 16;

/// Returns the description of a backfill of `job`.
pub fn description(job: JobId, range: &Range<Timestamp>) -> String {
    format!("{}{} to {}", description_prefix(job), range.start, range.end)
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

    /// Returns the scheduled times in `range` that a retained backfill of the job has completed successfully, or `None`
    /// if there is too much to search.
    pub fn backfilled_times(
        &self,
        (job, spec): (JobId, &JobSpec),
        range: &Range<Timestamp>,
    ) -> Result<Option<BTreeSet<Timestamp>>, BaseError> {
        let ((from, to), prefix) = (task_keys(spec, ""), description_prefix(job));
        let (mut times, mut work) = (BTreeSet::new(), 0);
        for row in self.scan(Bound::Included(&from), &to) {
            let (_, Row::TaskKey(backfill)) = row? else { continue };
            work += WORK_PER_BACKFILL;
            // Other jobs can have the same start of their task id.
            if self.job_row(backfill)?.is_some_and(|row| row.spec.extension.description.starts_with(&prefix))
            {
                work += self.add_completed_times(backfill, range, &mut times)?;
            }
            if work > WORK_MAX {
                return Ok(None);
            }
        }
        Ok(Some(times))
    }

    /// Adds the times in `range` whose child succeeded in any run of the backfill. Returns the work that it took.
    fn add_completed_times(
        &self,
        backfill: JobId,
        range: &Range<Timestamp>,
        completed: &mut BTreeSet<Timestamp>,
    ) -> Result<usize, BaseError> {
        let runs = self.runs(backfill, Order::Newest, None, RUNS_MAX)?.rows;
        let Some(id) = runs.iter().find_map(RunView::workflow) else { return Ok(0) };
        let Some((definition, progress)) = self.definition(id)?.zip(self.workflow(id)?) else { return Ok(0) };
        let Some((step, row)) = definition.steps.first().zip(progress.steps.first()) else { return Ok(0) };
        let Children::PlannedTimes(times) = &step.fan_out.children else { return Ok(0) };
        let [first, end] = [range.start, range.end].map(|limit| times.partition_point(|time| *time < limit));
        let [from, to] = [first, end].map(|index| {
            Key::Tree(id.tree, TreePart::Child(id.node, row.slot, u32::try_from(index).unwrap_or(u32::MAX)))
        });
        if first < end {
            for child in self.scan(Bound::Included(&from), &to) {
                if let (Key::Tree(_, TreePart::Child(_, _, index)), Row::Child(child)) = child?
                    && child.has_succeeded()
                {
                    completed.extend(times.get(index as usize).copied());
                }
            }
        }
        Ok(times.len() / TIMES_PER_ROW + end.saturating_sub(first))
    }
}

fn description_prefix(job: JobId) -> String {
    format!("Backfill of job {job} from ")
}

/// Returns the half-open range of the task keys whose suffix starts with `stem` and continues in hexadecimal digits.
fn task_keys(spec: &JobSpec, stem: &str) -> (Key, Key) {
    let key = |next: char| Key::TaskKey(spec.node_group.clone(), task_id(spec, &format!("{stem}{next}")));
    (key('0'), key('g'))
}

fn task_id(spec: &JobSpec, suffix: &str) -> TaskId {
    let prefix: String = spec.task_id.as_str().chars().take(TASK_PREFIX_CHARS).collect();
    TaskId::new(format!("{prefix}-backfill-{suffix}")).expect("the id is short and its prefix is valid")
}
