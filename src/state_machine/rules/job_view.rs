//! The user-facing view of a job: its row, state, schedule and current run. Views are built in batches, so
//! that rows that are adjacent on disk are read together.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, RunId};

use crate::ReadRows;
use crate::rules::runs::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{
    ActiveRun, ActiveState, FinalState, HistoryRow, JobRow, PeriodicRow, Row, SkipReason,
};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The rows that the search for a schedule's last run reads. A long run leaves one skipped range for each hour.
pub(crate) const SKIPPED_ROWS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobState {
    Waiting,
    Ready,
    Executing,
    /// No run is dispatched until the job is resumed. Executing runs continue.
    Suspended,
    Ended(FinalState),
}

/// A job with its state, schedule and current run.
#[derive(Clone, Debug)]
pub struct JobView {
    pub id: JobId,
    pub row: Arc<JobRow>,
    pub state: JobState,
    pub periodic: Option<Arc<PeriodicRow>>,
    /// The current run: an active run if there is one, otherwise the last finished run.
    pub run: Option<RunView>,
}

impl Rows<'_> {
    /// Returns the view of one job.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn job_view(&self, id: JobId) -> Result<Option<JobView>, BaseError> {
        match self.job(id)? {
            Some(row) => Ok(self.job_views(vec![(id, row)])?.pop()),
            None => Ok(None),
        }
    }

    /// Returns one view per job, in the same order.
    pub(crate) fn job_views(&self, jobs: Vec<(JobId, Arc<JobRow>)>) -> Result<Vec<JobView>, BaseError> {
        let periodic = self.periodic_rows(jobs.iter().map(|(id, _)| *id))?;
        let runs = self.current_runs(&jobs, &periodic)?;
        let jobs = jobs.into_iter().zip(periodic).zip(runs);
        Ok(jobs.map(|(((id, row), periodic), run)| JobView::of(id, row, periodic, run)).collect())
    }

    /// Returns the periodic row of each job, if it has one.
    pub(crate) fn periodic_rows(
        &self,
        jobs: impl Iterator<Item = JobId>,
    ) -> Result<Vec<Option<Arc<PeriodicRow>>>, BaseError> {
        let rows = self.get_many(&jobs.map(Key::Periodic).collect::<Vec<_>>())?;
        let periodic = |row| if let Some(Row::Periodic(row)) = row { Some(row) } else { None };
        Ok(rows.into_iter().map(periodic).collect())
    }

    /// Returns each job's oldest active run or, if it has none, its last finished run.
    fn current_runs(
        &self,
        jobs: &[(JobId, Arc<JobRow>)],
        periodic: &[Option<Arc<PeriodicRow>>],
    ) -> Result<Vec<Option<RunView>>, BaseError> {
        let mut runs = vec![None; jobs.len()];
        let mut last = Vec::new();
        for (position, ((id, row), periodic)) in jobs.iter().zip(periodic).enumerate() {
            if periodic.as_ref().is_some_and(|row| row.active_runs > 0) {
                runs[position] = self.first_active_run(*id)?;
            }
            let next = periodic.as_ref().map_or(row.next_number, |row| row.next_number);
            if let (None, Some(number)) = (&runs[position], next.checked_sub(1)) {
                last.push((position, RunId { job: *id, number }));
            }
        }
        // A job without a periodic row has at most one active run, which is its last run.
        for key in [Key::Active, Key::History] {
            let keys: Vec<Key> = last.iter().map(|(_, run)| key(*run)).collect();
            let rows = self.get_many(&keys)?;
            for ((position, _), found) in last.iter().zip(keys.into_iter().zip(rows)) {
                runs[*position] = found.1.and_then(|row| RunView::of((found.0, row)));
            }
            last.retain(|(position, _)| runs[*position].is_none());
        }
        for (run, _) in runs.iter_mut().zip(periodic).filter(|(_, periodic)| periodic.is_none()) {
            if let Some(RunView { id, state: RunState::Ended(row), .. }) = run
                && let Some((earlier, row)) =
                    run_before_skips(self.meta().feature_level, *id, row.final_state, |run| {
                        self.history_row(run)
                    })?
            {
                *run = RunView::of((Key::History(earlier), Row::History(row)));
            }
        }
        Ok(runs)
    }

    pub(crate) fn first_active_run(&self, job: JobId) -> Result<Option<RunView>, BaseError> {
        Ok(self.active_runs_of(job, 1)?.pop())
    }

    /// Returns up to `limit` active runs of a job, the oldest first.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn active_runs_of(&self, job: JobId, limit: usize) -> Result<Vec<RunView>, BaseError> {
        let (from, to) = (Key::Active(RunId { job, number: 0 }), Key::Active(RunId::of_whole(job)));
        let rows = self.scan(Bound::Included(&from), &to).take(limit);
        rows.filter_map(|row| row.map(RunView::of).transpose()).collect()
    }
}

/// Returns the run that stands for an ended schedule, if its `last` row only records occurrences that were skipped on purpose. A
/// dropped occurrence is missing work, so no earlier success hides it.
pub(crate) fn run_before_skips(
    level: u32,
    last: RunId,
    final_state: FinalState,
    read: impl Fn(RunId) -> Result<Option<Arc<HistoryRow>>, BaseError>,
) -> Result<Option<(RunId, Arc<HistoryRow>)>, BaseError> {
    if !is_deliberate_skip(final_state) || !Rule::EndedSchedulesShowTheirLastRun.applies_at(level) {
        return Ok(None);
    }
    for run in (0..last.number).rev().take(SKIPPED_ROWS_MAX).map(|number| RunId { number, ..last }) {
        if let Some(row) = read(run)?.filter(|row| !is_deliberate_skip(row.final_state)) {
            return Ok(Some((run, row)));
        }
    }
    Ok(None)
}

fn is_deliberate_skip(final_state: FinalState) -> bool {
    matches!(
        final_state,
        FinalState::Skipped { reason: SkipReason::PreviousStillActive | SkipReason::Suspended, .. }
    )
}

impl JobView {
    /// The number of runs created so far, including purged ones.
    pub fn runs_created(&self) -> u64 {
        self.periodic.as_ref().map_or(self.row.next_number, |row| row.next_number)
    }

    fn of(id: JobId, row: Arc<JobRow>, periodic: Option<Arc<PeriodicRow>>, run: Option<RunView>) -> JobView {
        let state = match (&run, &periodic) {
            _ if row.suspended.is_some() => JobState::Suspended,
            (Some(RunView { state: RunState::Active(active), .. }), _) => JobState::of_active(active),
            (_, Some(_)) => JobState::Waiting,
            (Some(RunView { state: RunState::Ended(row), .. }), None) => JobState::Ended(row.final_state),
            (None, None) => JobState::Ended(FinalState::Cancelled),
        };
        JobView { id, row, state, periodic, run }
    }
}

impl JobState {
    pub(crate) fn of_active(active: &ActiveRun) -> JobState {
        match active.state {
            ActiveState::Waiting { .. } => JobState::Waiting,
            ActiveState::Ready { .. } => JobState::Ready,
            ActiveState::Executing { .. } | ActiveState::Parent(_) => JobState::Executing,
            ActiveState::Suspended { .. } => JobState::Suspended,
        }
    }
}
