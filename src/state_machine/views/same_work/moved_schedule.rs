//! Finds a backfill that may have done the work of a failed time under the job's newer schedule.
//!
//! Only a person knows which new time stands for an old one. A plan therefore warns of every later backfill that lacks the old
//! time, and a bulk retry omits a run if such a backfill has a time next to the run's own.

use std::ops::Range;

use raftsman_domain::{JobId, RunId, Timestamp};

use super::substitutes::neighbouring_times;
use crate::ReadRows;
use crate::rules::backfills::{named_source, planned_times, shares_scope};
use crate::schema::row::{FinalState, HistoryRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

pub(super) const ALL_TIMES: Range<Timestamp> = Timestamp::ZERO..Timestamp::MAX;

impl Rows<'_> {
    /// Whether a backfill under a newer schedule may have done the work of an unsuccessful run that is still unresolved. For the
    /// run of a periodic job, only the times up to its neighbouring occurrences count.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn may_be_backfilled_at_moved_time(&self, run: RunId) -> Result<bool, BaseError> {
        let row = self.history_row(run)?;
        let Some(row) =
            row.filter(|row| row.final_state != FinalState::Succeeded && row.resolution().is_none())
        else {
            return Ok(false);
        };
        // This excludes nearly all runs without reading their neighbours.
        if self.backfill_of_moved_schedule((run, &row), &ALL_TIMES)?.is_none() {
            return Ok(false);
        }
        if self.job(run.job)?.is_some_and(|job| !job.spec.is_periodic()) {
            return Ok(true);
        }
        let nearby = neighbouring_times(self, run, row.planned())?;
        Ok(self.backfill_of_moved_schedule((run, &row), &nearby)?.is_some())
    }

    /// `original` is an unsuccessful run of a periodic job or of one of its backfills. Only the work in `range` counts.
    pub(super) fn backfill_of_moved_schedule(
        &self,
        (run, original): (RunId, &HistoryRow),
        range: &Range<Timestamp>,
    ) -> Result<Option<JobId>, BaseError> {
        let Some(failed) = self.job(run.job)? else { return Ok(None) };
        let is_occurrence = (!original.manual || original.extension.planned.is_some())
            && original.extension.overrides.is_none();
        let own_time = [original.planned()];
        let (id, times, planned_at) = match named_source(&failed.spec).zip(planned_times(&failed.spec)) {
            Some((source, times)) => (source, times.as_slice(), failed.created),
            None if failed.spec.is_periodic() && is_occurrence => {
                (run.job, &own_time[..], original.planned())
            }
            None => return Ok(None),
        };
        let job = self.job(id)?.filter(|job| shares_scope(&failed.spec, &job.spec));
        let Some(job) =
            job.filter(|job| job.schedule_since > job.created && job.schedule_since >= planned_at)
        else {
            return Ok(None);
        };
        let mut found = None;
        self.visit_backfills((id, &job.spec), range, |other, row, covered| {
            let has_same_times = planned_times(&row.spec)
                .is_some_and(|others| times.iter().all(|time| others.binary_search(time).is_ok()));
            let may_have_effect =
                [covered.succeeded, covered.in_progress, covered.partly_done, covered.in_doubt]
                    .iter()
                    .any(|times| !times.is_empty());
            if row.created >= planned_at && !has_same_times && may_have_effect {
                found = Some(other);
            }
        })?;
        Ok(found)
    }
}
