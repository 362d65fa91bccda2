//! Recognises the started runs of a suspended job, which a prune stops because nothing would resume them.

use raftsman_domain::JobId;

use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, ActiveState, JobRow};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

pub(crate) fn is_held_workflow(run: &ActiveRun) -> bool {
    run.parent_state().is_some() && run.stop.is_none() && !run.despite_suspend
}

pub(crate) fn is_held_at_gate(run: &ActiveRun) -> bool {
    matches!(run.state, ActiveState::Suspended { .. }) && run.executions > 0 && run.extension.gate.is_some()
}

impl Rows<'_> {
    /// Whether the job is suspended and has a started run that pruning would stop.
    pub(crate) fn prune_stops_run(&self, id: JobId, job: &JobRow) -> Result<bool, BaseError> {
        Ok(job.suspended.is_some()
            && !job.is_held()
            && Rule::PruneStopsSuspendedWorkflows.applies_at(self.meta().feature_level)
            && self.active_rows(id)?.iter().any(|(_, run)| is_held_workflow(run) || is_held_at_gate(run)))
    }
}
