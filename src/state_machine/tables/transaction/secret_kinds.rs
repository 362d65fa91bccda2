//! Hides the payloads of jobs whose kinds a TaskTracker has declared secret. Every write of a job passes through here, so it does
//! not matter which command creates or changes the job.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, Kind, NodeGroup, Workflow};

use super::Change;
use crate::ReadRows;
use crate::schema::level::Rule;
use crate::schema::row::JobRow;
use crate::tables::base_store::BaseError;

impl Change<'_> {
    /// Hides the payloads of a job that was stored before its kind was declared, and those of the workflows that it is a step of.
    /// Returns the specification that the job's execution gets.
    pub(crate) fn hide_if_declared_since(
        &mut self,
        job: JobId,
        mut spec: Arc<JobSpec>,
    ) -> Result<Arc<JobSpec>, BaseError> {
        if !self.shows_secret_kind(&spec) {
            return Ok(spec);
        }
        let mut next = Some(job);
        while let Some(job) = next {
            let Some(row) = self.job(job)? else { break };
            next = row.spec.extension.parent.as_ref().map(|parent| parent.run.job);
            if self.shows_secret_kind(&row.spec) {
                self.put_job(job, JobRow::clone(&row))?;
            }
        }
        Arc::make_mut(&mut spec).make_secret_by_kind();
        Ok(spec)
    }

    pub(super) fn hide_new_job(&self, row: &mut JobRow) {
        if self.shows_secret_kind(&row.spec) {
            Arc::make_mut(&mut row.spec).make_secret_by_kind();
        }
    }

    /// A job that was hidden stays so after the declaration has ended, until an update turns `secret_payload` off.
    pub(super) fn hide_changed_job(&self, job: JobId, row: &mut JobRow) -> Result<(), BaseError> {
        if row.spec.extension.secret_payload
            || !Rule::SecretKindsHidePayloads.applies_at(self.feature_level())
        {
            return Ok(());
        }
        if row.spec.extension.secret_by_kind {
            // Only an update of `secret_payload` leaves this field behind.
            Arc::make_mut(&mut row.spec).extension.secret_by_kind = false;
        } else if self.job(job)?.is_some_and(|stored| stored.spec.extension.secret_by_kind) {
            Arc::make_mut(&mut row.spec).make_secret_by_kind();
        }
        self.hide_new_job(row);
        Ok(())
    }

    fn shows_secret_kind(&self, spec: &JobSpec) -> bool {
        if self.indexes().secret_kinds.is_empty() || spec.extension.secret_payload {
            return false;
        }
        // A job and its failure handler have the same payload.
        let failed_kind = spec.extension.failure.as_ref().map(|failure| &failure.kind);
        let mut kinds = [&spec.kind].into_iter().chain(&spec.extension.failure_handler).chain(failed_kind);
        kinds.any(|kind| self.is_secret_kind(&spec.node_group, kind))
            || self.has_secret_step(&spec.node_group, spec.extension.workflow.as_deref())
    }

    fn has_secret_step(&self, group: &NodeGroup, workflow: Option<&Workflow>) -> bool {
        workflow.iter().flat_map(|workflow| &workflow.steps).any(|step| {
            let group = step.node_group.as_ref().unwrap_or(group);
            step.kind.as_ref().is_some_and(|kind| self.is_secret_kind(group, kind))
                || self.has_secret_step(group, step.workflow.as_deref())
        })
    }

    fn is_secret_kind(&self, group: &NodeGroup, kind: &Kind) -> bool {
        self.indexes().secret_kinds.is_declared_since(group, kind, self.now() - self.limits().offline_kept)
    }
}
