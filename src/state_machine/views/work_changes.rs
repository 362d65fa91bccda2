//! Finds out what a new revision of a job means for the runs that have already done some of its work.

use raftsman_domain::{JobSpec, RunId, StepName, Timestamp};

use crate::ReadRows;
use crate::rules::runs::{RunState, RunView};
use crate::rules::work::changed_work;
use crate::schema::workflow::{StepState, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

impl Rows<'_> {
    /// For a retry that has started: names the top-level steps whose success it kept, although its revision has changed
    /// their work.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn ignored_corrections(&self, run: &RunView) -> Result<Vec<StepName>, BaseError> {
        let from = match &run.state {
            RunState::Active(active) => active.extension.resumption.as_ref().map(|it| it.from),
            RunState::Ended(row) => row.extension.resumes,
        };
        if let (Some(number), Some(id)) = (from, run.workflow())
            && let Some(progress) = self.workflow(id)?.filter(|progress| progress.run == run.id)
            && let Some(earlier) = self.run(RunId { number, ..run.id })?
            && let (Some(old), Some(new)) = (self.work_of(&earlier)?, self.work_of(run)?)
        {
            return self.changed_successes(id, (&old, &new), progress.started);
        }
        Ok(Vec::new())
    }

    /// Returns the job with the run's input, if the run's revision is retained.
    fn work_of(&self, run: &RunView) -> Result<Option<JobSpec>, BaseError> {
        let (revision, overrides) = match &run.state {
            RunState::Active(active) => (active.revision, active.extension.overrides.as_deref()),
            RunState::Ended(row) => (row.revision, row.extension.overrides.as_deref()),
        };
        self.spec_with_input(run.id.job, revision, overrides)
    }

    /// Names the steps with changed work that succeeded before `since`, and the resumed groups that contain one.
    fn changed_successes(
        &self,
        id: WorkflowId,
        (old, new): (&JobSpec, &JobSpec),
        since: Timestamp,
    ) -> Result<Vec<StepName>, BaseError> {
        let mut names = Vec::new();
        let (Some(before), Some(after), Some(progress)) =
            (old.definition(), new.definition(), self.workflow(id)?)
        else {
            return Ok(names);
        };
        for step in after.steps.iter().filter(|step| !step.only_waits()) {
            let (Some(at), Some(row)) = (before.position(&step.name), progress.step(&step.name)) else {
                continue;
            };
            let earlier = &before.steps[at];
            let (old, new) = (earlier.child_spec(old, since), step.child_spec(new, since));
            let is_changed = if row.state == StepState::Succeeded && row.started < Some(since) {
                !changed_work(self.meta().feature_level, &old, &new).is_empty()
                    || !earlier.has_sources_of(step)
                    || earlier.fan_out.children != step.fan_out.children
            } else if let Some(child) = self.child(id, row.slot, 0)?.filter(|_| step.workflow.is_some()) {
                let nested = match &child.end {
                    Some(end) => end.node.map(|node| WorkflowId { node, ..id }),
                    None => self
                        .active_run(RunId { job: child.job, number: 0 })?
                        .and_then(|run| run.extension.workflow),
                };
                let inner = nested.map(|id| self.changed_successes(id, (&old, &new), since)).transpose()?;
                inner.is_some_and(|names| !names.is_empty())
            } else {
                false
            };
            names.extend(is_changed.then(|| step.name.clone()));
        }
        Ok(names)
    }
}
