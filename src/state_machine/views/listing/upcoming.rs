//! Reads the jobs that have planned runs: the periodic jobs in batches, and the runs that wait for their due time.
//!
//! The scheduled times themselves are computed by `dispatch::forecast`, because the state machine knows no calendar.

use std::fmt;
use std::ops::Bound;
use std::str::FromStr;
use std::sync::Arc;

use raftsman_domain::{JobId, Position, RunId, Scope, Timestamp};

use super::cursor::{ParseCursorError, parse_field};
use super::filter::JobFilter;
use crate::ReadRows;
use crate::index::active::Waiter;
use crate::rules::runs::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, ActiveState, JobRow, PeriodicRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::state::Tables;

/// The number of periodic jobs in a batch. The protocol documents it.
pub const BATCH_JOBS_MAX: usize = 10_000;
/// The number of index entries that one capture examines. Writers are blocked meanwhile.
const ENTRIES_EXAMINED_MAX: usize = 20_000;
/// The number of runs in one capture. A page may have to read the rows of each.
const RUNS_CAPTURED_MAX: usize = 2_000;
/// The number of ends of suspensions in one capture. The protocol documents it.
const SUSPENSIONS_MAX: usize = 10_000;

/// A place in the order in which runs become due: the due time, the priority, and the run or occurrence.
pub type DueOrder = (Timestamp, i32, Waiter);

/// The jobs that a caller wants and may see.
#[derive(Clone, Debug)]
pub struct JobSelection {
    pub filter: JobFilter,
    pub scope: Scope,
}

/// A range of periodic jobs by id. The default is the first batch, whose end is not known yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScheduleBatch {
    /// The last job of the previous batch.
    after: Option<JobId>,
    /// The last job of this batch, if another batch follows.
    last: Option<JobId>,
}

/// An active cron or repeat job.
#[derive(Clone, Debug)]
pub struct StoredSchedule {
    pub id: JobId,
    pub job: Arc<JobRow>,
    pub row: Arc<PeriodicRow>,
}

/// The next waiting runs, in the order in which they become due.
#[derive(Clone, Debug, Default)]
pub struct WaitingRuns {
    pub runs: Vec<DueOrder>,
    /// The last entry that was examined, if the capture stopped at one of its limits.
    pub stopped_at: Option<DueOrder>,
    /// The first jobs whose suspension ends early enough. Their runs are not waiting yet.
    pub suspension_ends: Vec<(Timestamp, JobId)>,
    pub omits_suspensions: bool,
}

/// A run that waits for its first execution.
#[derive(Clone, Debug)]
pub struct DelayedRun {
    pub job: Arc<JobRow>,
    pub run: Arc<ActiveRun>,
}

impl ScheduleBatch {
    pub fn is_first(self) -> bool {
        self.after.is_none()
    }

    /// Returns the following batch. It is known only after [`Rows::visit_schedules`].
    pub fn next(self) -> Option<ScheduleBatch> {
        self.last.map(|last| ScheduleBatch { after: Some(last), last: None })
    }
}

impl JobSelection {
    fn has(&self, id: JobId, job: &JobRow) -> bool {
        self.scope.has_job(&job.spec) && self.filter.matches_job(id, job)
    }
}

impl Tables {
    /// Captures the waiting runs that follow `after` and are due before `end`.
    pub fn waiting_runs(&self, after: DueOrder, end: Timestamp) -> WaitingRuns {
        let mut ends = self.indexes().pauses().suspension_ends().take_while(|(resumed, _)| *resumed < end);
        let suspension_ends = ends.by_ref().take(SUSPENSIONS_MAX).collect();
        let mut captured = WaitingRuns {
            suspension_ends,
            omits_suspensions: ends.next().is_some(),
            ..WaitingRuns::default()
        };
        let entries = self.indexes().waiting_after(Some(after)).take_while(|(due, _, _)| *due < end);
        for (count, entry) in (1..).zip(entries) {
            if matches!(entry.2, Waiter::Run(_)) {
                captured.runs.push(entry);
            }
            if count >= ENTRIES_EXAMINED_MAX || captured.runs.len() >= RUNS_CAPTURED_MAX {
                captured.stopped_at = Some(entry);
                break;
            }
        }
        captured
    }
}

impl Rows<'_> {
    /// Passes the selected cron and repeat jobs of a batch to `visit`. Returns the batch with its end, so that a later page
    /// examines the same jobs.
    ///
    /// # Errors
    /// Fails if the disk fails, or if `visit` does.
    pub fn visit_schedules(
        &self,
        selection: &JobSelection,
        batch: ScheduleBatch,
        mut visit: impl FnMut(StoredSchedule) -> Result<(), BaseError>,
    ) -> Result<ScheduleBatch, BaseError> {
        // No job has the smallest possible id, so the exclusive bound skips nothing.
        let from = Key::Periodic(batch.after.unwrap_or(JobId(Position::MIN)));
        let end = Key::Periodic(JobId(Position::MAX));
        let mut examined = None;
        for (count, row) in self.scan(Bound::Excluded(&from), &end).enumerate() {
            let (Key::Periodic(id), Row::Periodic(row)) = row? else { continue };
            if batch.last.is_some_and(|last| id > last) {
                break;
            }
            if count >= BATCH_JOBS_MAX {
                return Ok(ScheduleBatch { last: examined, ..batch });
            }
            examined = Some(id);
            let is_wanted = !row.extension.on_demand
                && selection.scope.has_group(&row.node_group)
                && selection.filter.node_group.as_ref().is_none_or(|only| *only == row.node_group);
            if is_wanted
                && let Some(job) = self.job(id)?
                && job.spec.is_periodic()
                && selection.has(id, &job)
            {
                visit(StoredSchedule { id, job, row })?;
            }
        }
        Ok(batch)
    }

    /// Returns the place that the suspended run of a one-shot job will have if the job is resumed at `resumed`. A run that
    /// has missed its start deadline by then has none.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn place_after_resume(&self, job: JobId, resumed: Timestamp) -> Result<Option<DueOrder>, BaseError> {
        let Some(RunView { id, state: RunState::Active(run) }) = self.first_active_run(job)? else {
            return Ok(None);
        };
        let ActiveState::Suspended { until } = run.state else { return Ok(None) };
        let due = resumed.max(until.unwrap_or_default());
        Ok((!run.periodic && !run.is_too_late(due)).then_some((due, run.priority, Waiter::Run(id))))
    }

    /// Returns a run of a selected job if it waits only for its due time, and not for a retry, a signal or another run.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn delayed_run(&self, selection: &JobSelection, id: RunId) -> Result<Option<DelayedRun>, BaseError> {
        let Some(run) = self.active_run(id)? else { return Ok(None) };
        if run.executions > 0 || run.parked().is_some() || run.awaits_another_run() {
            return Ok(None);
        }
        let job = self.job(id.job)?.filter(|job| selection.has(id.job, job));
        Ok(job.map(|job| DelayedRun { job, run }))
    }
}

/// The text contains no space.
impl fmt::Display for ScheduleBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |job: Option<JobId>| job.map(|job| job.to_string()).unwrap_or_default();
        write!(f, "{}-{}", text(self.after), text(self.last))
    }
}

impl FromStr for ScheduleBatch {
    type Err = ParseCursorError;
    fn from_str(text: &str) -> Result<ScheduleBatch, ParseCursorError> {
        let bound = |text: &str| (!text.is_empty()).then(|| parse_field::<JobId>(text)).transpose();
        let (after, last) = text.split_once('-').ok_or(ParseCursorError)?;
        Ok(ScheduleBatch { after: bound(after)?, last: bound(last)? })
    }
}
