//! Decides whether a new revision of a job keeps the runs that have started, and restores the input that a run used.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunOverrides};

use crate::ReadRows;
use crate::rules::work::changed_work;
use crate::schema::level::Rule;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// Whether the runs that have started continue when a submit replaces the schedule `old` with `new`.
pub(crate) fn keeps_started_runs(level: u32, old: &JobSpec, new: &JobSpec) -> bool {
    Rule::TuningKeepsActiveRun.applies_at(level)
        && [old, new].iter().all(|spec| spec.is_periodic() && !spec.is_on_demand())
        && changed_work(level, old, new).is_empty()
}

impl Rows<'_> {
    pub(crate) fn spec_with_input(
        &self,
        id: JobId,
        revision: u32,
        overrides: Option<&RunOverrides>,
    ) -> Result<Option<JobSpec>, BaseError> {
        let spec = match self.job(id)?.filter(|job| job.revision == revision) {
            Some(job) => Some(Arc::clone(&job.spec)),
            None => self.revision(id, revision + 1)?.map(|next| Arc::clone(&next.previous)),
        };
        Ok(spec.map(|spec| overrides.map_or_else(|| JobSpec::clone(&spec), |it| it.applied_to(&spec))))
    }
}
