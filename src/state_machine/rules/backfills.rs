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

use raftsman_domain::{BackfillOrigin, Children, JobId, JobSpec, RunId, TaskId, Timestamp};

use crate::ReadRows;
use crate::rules::runs::Order;
use crate::rules::runs::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{FinalState, JobRow, Row};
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
/// The backfills of a job that one retry or plan examines.
pub(crate) const VISITED_BACKFILLS_MAX: usize = 1024;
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

impl Rows<'_> {
    /// Returns the active run of each backfill of a periodic job.
    pub(crate) fn active_backfills(&self, id: JobId) -> Result<Vec<RunId>, BaseError> {
        /// Bounds the work of one command. Retention removes the ended backfills, which count too.
        const EXAMINED_MAX: usize = 1024;
        let mut runs = Vec::new();
        let Some(job) = self.job(id)?.filter(|job| job.spec.is_periodic()) else { return Ok(runs) };
        for backfill in self.backfill_candidates((id, &job.spec), EXAMINED_MAX)? {
            if let Some((run, _)) = self.active_rows(backfill)?.pop()
                && let Some(row) = self.job(backfill)?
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
        if let Some(row) = self.job(job)? {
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
            self.job(id)?.map(|job| self.revisions_since(id, &job, 1)).transpose()?.unwrap_or_default();
        for backfill in self.backfill_candidates((id, spec), VISITED_BACKFILLS_MAX)? {
            let Some(job) = self.job(backfill)? else { continue };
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
pub(crate) fn task_keys(spec: &JobSpec, stem: &str) -> (Key, Key) {
    let key = |next: char| Key::TaskKey(spec.node_group.clone(), task_id(spec, &format!("{stem}{next}")));
    (key('0'), key('g'))
}

pub(crate) fn task_id(spec: &JobSpec, suffix: &str) -> TaskId {
    let prefix: String = spec.task_id.as_str().chars().take(TASK_PREFIX_CHARS).collect();
    TaskId::new(format!("{prefix}{TASK_INFIX}{suffix}")).expect("the id is short and its prefix is valid")
}
