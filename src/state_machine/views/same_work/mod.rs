//! Finds the other runs and backfills that have taken on the work of an unsuccessful run.
//!
//! Plans and advice both ask here, so they agree. `apply` does not, so the rules can improve without a feature level.

mod continuing_executions;
mod moved_schedule;
mod substitutes;

use raftsman_domain::{JobId, JobSpec, Millis, RunId, Timestamp};

use crate::ReadRows;
use crate::rules::backfills::{CoveredTimes, named_source, shares_scope};
use crate::schema::row::{FinalState, HistoryRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

pub(crate) use substitutes::substitute;

/// How many runs of a job a search reads. It runs under the state machine's lock. The job's record of successful times
/// reaches further back.
const RUNS_MAX: usize = 256;

/// What has happened elsewhere to the work of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SameWork {
    Succeeded,
    /// Another attempt has an unknown outcome.
    InDoubt,
    InProgress,
    PartlyDone,
    /// The run is a backfill, and this remaining time has succeeded or was begun elsewhere.
    TimeTaken(Timestamp),
    /// The job's schedule has changed, and this backfill may have done the work at another time.
    ScheduleMoved(JobId),
    /// A job file has replaced the run's job with a newer one.
    JobReplaced,
    /// A later run of the one-shot job is no longer retained.
    NotRetained,
}

impl Rows<'_> {
    /// Returns `None` if nothing else has touched the work. `time` is the scheduled time that a periodic job's run stands for.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn same_work(
        &self,
        (run, original): (RunId, &HistoryRow),
        spec: &JobSpec,
        time: Option<Timestamp>,
    ) -> Result<Option<SameWork>, BaseError> {
        if let Some(time) = self.time_taken_from_backfill(run.job, original)? {
            return Ok(Some(SameWork::TimeTaken(time)));
        }
        let member = self.set_member(&spec.node_group, &spec.task_id)?;
        if time.is_none() && member.is_some_and(|row| row.set.is_some() && row.job > run.job) {
            return Ok(Some(SameWork::JobReplaced));
        }
        let covered = self.other_attempts((run, original), spec, time)?;
        Ok(if covered.has_succeeded(original.planned()) {
            Some(SameWork::Succeeded)
        } else if !covered.in_doubt.is_empty() {
            Some(SameWork::InDoubt)
        } else if !covered.in_progress.is_empty() {
            Some(SameWork::InProgress)
        } else if !covered.partly_done.is_empty() {
            Some(SameWork::PartlyDone)
        } else if let Some(backfill) =
            self.backfill_of_moved_schedule((run, original), &moved_schedule::ALL_TIMES)?
        {
            Some(SameWork::ScheduleMoved(backfill))
        } else if let Some(job) =
            self.job(run.job)?.filter(|_| time.is_none() && !original.extension.retry_withdrawn)
            && self.run(RunId { number: job.next_number.saturating_sub(1), ..run })?.is_none()
        {
            // Dead runs are retained for longer than successful ones.
            Some(SameWork::NotRetained)
        } else {
            None
        })
    }

    /// Lists the other attempts at the work under the run's own scheduled time.
    fn other_attempts(
        &self,
        (run, original): (RunId, &HistoryRow),
        spec: &JobSpec,
        time: Option<Timestamp>,
    ) -> Result<CoveredTimes, BaseError> {
        let (planned, own, mut covered) = (original.planned(), &original.extension, CoveredTimes::default());
        if time.is_some() && own.overrides.is_none() {
            covered.record = self.successful_times(run.job)?;
            self.visit_backfills((run.job, spec), &(planned..planned + Millis::new(1)), |_, _, times| {
                covered.add(times)
            })?;
        }
        let is_same_work =
            |other: Timestamp, overrides| (time.is_none() || other == planned) && overrides == own.overrides;
        for (_, live) in self.active_rows(run.job)? {
            if live.extension.planned.is_some()
                && is_same_work(live.planned(), live.extension.overrides.clone())
            {
                covered.in_progress.insert(planned);
            }
        }
        let retry =
            own.retried_by.map(|number| self.history_row(RunId { number, ..run })).transpose()?.flatten();
        for row in self.newest_finished_runs(run.job, RUNS_MAX)?.into_iter().chain(retry) {
            let fields = &row.extension;
            let shares_progress = fields.workflow.is_some() && fields.workflow == own.workflow
                || fields.store.is_some() && fields.store == own.store;
            // Earlier revisions of a one-shot job, and simultaneous triggers of an on-demand job, were other work.
            let is_related = if time.is_none() {
                row.revision >= original.revision
            } else {
                !row.manual || fields.planned.is_some()
            };
            if *row != *original
                && is_related
                && is_same_work(row.planned(), fields.overrides.clone())
                && (row.final_state == FinalState::Succeeded
                    || !shares_progress && !self.has_discarded(run, &row)?)
            {
                covered.add_run(self, planned, &row)?;
            }
        }
        Ok(covered)
    }

    /// Whether `run` is a retry of the failed run `earlier`, directly or through other retries. If the two share no progress,
    /// then a request has already chosen to do that work again. An unknown outcome stays in doubt.
    fn has_discarded(&self, run: RunId, earlier: &HistoryRow) -> Result<bool, BaseError> {
        let mut retry = earlier.extension.retried_by;
        while let Some(number) = retry.filter(|number| *number < run.number) {
            retry = self.history_row(RunId { number, ..run })?.and_then(|row| row.extension.retried_by);
        }
        Ok(retry == Some(run.number) && !earlier.extension.outcome_unknown)
    }

    /// For the run of a backfill: returns a time that it has not completed, and that has succeeded or was begun elsewhere since.
    fn time_taken_from_backfill(
        &self,
        id: JobId,
        original: &HistoryRow,
    ) -> Result<Option<Timestamp>, BaseError> {
        let Some((backfill, steps)) = self.job(id)?.zip(original.extension.workflow) else {
            return Ok(None);
        };
        let Some(source) = named_source(&backfill.spec) else { return Ok(None) };
        let job = self.job(source)?.filter(|job| shares_scope(&backfill.spec, &job.spec));
        let Some((job, children)) = job.zip(self.backfill_children(steps)?) else { return Ok(None) };
        let Some((first, last)) = children.times.first().zip(children.times.last()) else { return Ok(None) };
        let range = *first..*last + Millis::new(1);
        let mut covered = CoveredTimes { record: self.successful_times(source)?, ..CoveredTimes::default() };
        self.visit_backfills((source, &job.spec), &range, |other, _, times| {
            if other > id {
                covered.add(times);
            }
        })?;
        for row in self.newest_finished_runs(source, RUNS_MAX)? {
            if row.ended > backfill.created && range.contains(&row.planned()) {
                covered.add_run(self, row.planned(), &row)?;
            }
        }
        for &time in children.times.iter() {
            let is_begun = covered.has_succeeded(time)
                || covered.partly_done.contains(&time)
                || covered.in_doubt.contains(&time);
            if is_begun && !children.has_completed(self, time)? {
                return Ok(Some(time));
            }
        }
        Ok(None)
    }
}
