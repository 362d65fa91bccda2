//! Finds a backfill that may have done the work of a failed time under the job's newer schedule.
//!
//! Only a person knows which new time stands for an old one, so every later backfill that lacks the old time counts.

use raftsman_domain::{JobId, RunId, Timestamp};

use crate::query::backfills::{named_source, planned_times, shares_scope};
use crate::schema::row::HistoryRow;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

impl Rows<'_> {
    /// `original` is an unsuccessful run of a periodic job or of one of its backfills.
    pub(super) fn backfill_of_moved_schedule(
        &self,
        (run, original): (RunId, &HistoryRow),
    ) -> Result<Option<JobId>, BaseError> {
        let Some(failed) = self.job_row(run.job)? else { return Ok(None) };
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
        let job = self.job_row(id)?.filter(|job| shares_scope(&failed.spec, &job.spec));
        let Some(job) =
            job.filter(|job| job.schedule_since > job.created && job.schedule_since >= planned_at)
        else {
            return Ok(None);
        };
        let mut found = None;
        self.visit_backfills((id, &job.spec), &(Timestamp::ZERO..Timestamp::MAX), |other, row, covered| {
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
