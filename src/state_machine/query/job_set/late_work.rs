//! Decides what becomes of work that is applied to a one-shot job whose run has already started.

use raftsman_domain::{JobId, JobSpec, RunId};

use super::work_hash;
use crate::schema::level::Rule;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// What becomes of work that the job's run does not use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LateWork {
    /// The job runs again once its run has ended.
    RunsAfterwards,
    /// Only a retry or a trigger runs it.
    NeedsRequest,
}

impl LateWork {
    /// Returns `None` if both revisions describe the same work.
    pub(crate) fn between(level: u32, used: &JobSpec, new: &JobSpec) -> Option<LateWork> {
        let used_work = work_hash(used);
        // An edit of the steps alone must not repeat those that succeed in the meantime.
        let mut unedited = new.clone();
        if used.extension.workflow.is_some() && new.extension.workflow.is_some() {
            unedited.extension.workflow.clone_from(&used.extension.workflow);
        }
        if work_hash(&unedited) != used_work && Rule::AppliedWorkFollowsActiveRun.applies_at(level) {
            return Some(LateWork::RunsAfterwards);
        }
        (work_hash(new) != used_work).then_some(LateWork::NeedsRequest)
    }
}

impl Rows<'_> {
    /// Returns the run of a one-shot job for which the revision `new` comes too late.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn late_work(&self, id: JobId, new: &JobSpec) -> Result<Option<(RunId, LateWork)>, BaseError> {
        let Some(job) =
            self.job_row(id)?.filter(|job| !job.spec.is_periodic() && work_hash(&job.spec) != work_hash(new))
        else {
            return Ok(None);
        };
        let run = RunId { job: id, number: job.next_number.saturating_sub(1) };
        let live = self
            .active_run(run)?
            .filter(|live| !live.periodic && (live.is_in_flight() || live.extension.has_checkpoints));
        let used = live.map(|live| self.spec_of(run, &live)).transpose()?.flatten();
        Ok(used
            .and_then(|used| LateWork::between(self.meta().feature_level, &used, new))
            .map(|late| (run, late)))
    }
}
