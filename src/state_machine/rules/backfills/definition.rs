//! Builds the workflow that runs a copy of a periodic job for each of its scheduled times.
//!
//! The retry of a backfill builds it again in the state machine, so a change to the result needs a feature level.

use std::sync::Arc;

use raftsman_domain::{FanOut, JobGate, JobSpec, OnFailure, Step, StepName, TaskId, Workflow};

const STEP: &str = "backfill";
/// Added to the job's priority, so that its scheduled runs go first.
const PRIORITY_OFFSET: i32 = 100;

/// Returns the workflow whose children are copies of `job`. They inherit everything that the step does not set.
pub fn backfill_job(job: &JobSpec, task_id: TaskId, fan_out: FanOut) -> JobSpec {
    let mut step = Step {
        fan_out,
        sticky: job.extension.route.as_ref().is_some_and(|route| route.sticky_key.is_some()),
        // The children queue beside the job's own runs. A backfill must not declare old limits again.
        gate: job.extension.gate.as_deref().map(|gate| Box::new(JobGate { limits: None, ..gate.clone() })),
        ..Step::new(StepName::new(STEP).expect("the constant is a valid name"))
    };
    match job.definition() {
        Some(nested) => (step.workflow, step.run_timeout) = (Some(nested), job.workflow_timeout()),
        None => {
            (step.kind, step.retry, step.run_timeout) = (Some(job.kind.clone()), job.retry, job.run_timeout)
        }
    }
    // With the job's own kind, the backfill is within the scope of every token that can reach the job.
    let mut spec = JobSpec {
        content_type: job.content_type.clone(),
        payload: job.payload.clone(),
        params: job.params.clone(),
        secret_params: job.secret_params.clone(),
        priority: job.priority.saturating_add(PRIORITY_OFFSET),
        // Nested and returned steps can produce feedback.
        submit_node_group: job
            .submit_node_group
            .clone()
            .filter(|_| job.is_workflow() || !job.extension.may_spawn.is_empty()),
        extension: job.extension.inherited_by_backfill().into(),
        ..JobSpec::new(job.node_group.clone(), task_id, job.kind.clone())
    };
    spec.extension.workflow = Some(Arc::new(Workflow { steps: vec![step], on_failure: OnFailure::Continue }));
    spec
}
