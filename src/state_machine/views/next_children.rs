//! Predicts the children that a command will make ready, so that the leader can dispatch them in the same log entry.
//!
//! A prediction only saves a log entry. If it is too high, a dispatch starts fewer runs than it asked for. If it is too
//! low, the next entry dispatches the rest.

use raftsman_domain::{Children, ExecutionId, JobSpec, Kind, NodeGroup, Step, When};

use crate::ReadRows;
use crate::schema::workflow::{StepRow, StepState, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::state::Tables;

/// A number of children of one step that become ready at once, and that any TaskTracker for their kind may execute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextChildren {
    pub node_group: NodeGroup,
    pub kind: Kind,
    pub count: usize,
}

impl NextChildren {
    /// Predicts the children with which a workflow begins.
    pub fn at_start_of(workflow: &JobSpec) -> Vec<NextChildren> {
        let Some(definition) = workflow.definition() else { return Vec::new() };
        let first = definition.steps.iter().filter(|step| step.predecessors().next().is_none());
        first.filter_map(|step| NextChildren::of(step, workflow, children_of(step, 0))).collect()
    }

    fn of(step: &Step, workflow: &JobSpec, count: u32) -> Option<NextChildren> {
        let waits = step.delay.is_some() || step.approval || step.workflow.is_some();
        let is_routed = !step.labels.is_empty() || step.sticky || workflow.extension.route.is_some();
        let kind = step.kind.clone().filter(|_| !waits && !is_routed && count > 0)?;
        let node_group = step.node_group.as_ref().unwrap_or(&workflow.node_group).clone();
        Some(NextChildren { node_group, kind, count: count.min(step.fan_out.parallel) as usize })
    }
}

impl Tables {
    /// Predicts the children that the success of an execution releases: the next child of the same step, or the first
    /// children of the steps that waited for it.
    pub fn children_released_by(&self, execution: ExecutionId) -> Result<Vec<NextChildren>, BaseError> {
        let Some((run, _)) = self.indexes().execution(execution) else { return Ok(Vec::new()) };
        let Some(child) = self.active_run(run)? else { return Ok(Vec::new()) };
        let Some(link) = &child.extension.child else { return Ok(Vec::new()) };
        let (Some(row), Some(definition), Some(parent)) =
            (self.workflow(link.workflow)?, self.definition(link.workflow)?, self.job(link.parent.job)?)
        else {
            return Ok(Vec::new());
        };
        let steps = || definition.steps.iter().zip(&row.steps);
        let Some((step, own)) = steps().find(|(_, row)| row.slot == link.slot) else { return Ok(Vec::new()) };
        if own.next < own.total.unwrap_or(0) {
            return Ok(NextChildren::of(step, &parent.spec, 1).into_iter().collect());
        }
        if own.active > 1 {
            return Ok(Vec::new());
        }
        let emitted = child.extension.output.as_ref().map_or(0, |output| output.items);
        let released =
            steps().filter(|(next, its)| its.state == StepState::Pending && waits_only_for(next, own, &row));
        let predict = |(next, _): (&Step, _)| {
            NextChildren::of(next, &parent.spec, children_of(next, own.items.saturating_add(emitted)))
        };
        Ok(released.filter_map(predict).collect())
    }
}

fn waits_only_for(step: &Step, last: &StepRow, workflow: &WorkflowRow) -> bool {
    let has_succeeded = |name| workflow.step(name).is_some_and(|row| row.state.is_success());
    step.when != When::Failure
        && step.predecessors().any(|name| *name == last.name)
        && step.predecessors().all(|name| *name == last.name || has_succeeded(name))
}

/// Returns 0 where the number depends on the TaskTrackers or the children are not plain jobs.
fn children_of(step: &Step, items: u32) -> u32 {
    match &step.fan_out.children {
        Children::One => 1,
        Children::Shards(count) => *count,
        Children::ItemsFrom(_) => items,
        Children::EachItem | Children::AutoShards | Children::Broadcast | Children::PlannedTimes(_) => 0,
    }
}
