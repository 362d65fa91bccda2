//! Separates a job's work from its tuning. Only a change of the work creates an ended job again.
//!
//! The hash is stored, so a released field never changes sides. The structs are built field by field, so that a new
//! field does not compile until it has been given a side.

use std::sync::Arc;

use raftsman_domain::extension::JobExtension;
use raftsman_domain::{FanOut, JobSpec, Labels, NodeGroup, RetryPolicy, Step, TaskId, Workflow};

use super::definition_hash;

/// Hashes what runs and when. It omits the job's key, so a renamed job has the same work.
pub(crate) fn work_hash(spec: &JobSpec) -> u64 {
    let group = NodeGroup::new("work").expect("the name is valid");
    let plain = JobSpec::new(group, TaskId::new("work").expect("the name is valid"), spec.kind.clone());
    let spec = spec.clone();
    definition_hash(&JobSpec {
        kind: spec.kind,
        payload: spec.payload,
        params: spec.params,
        secret_params: spec.secret_params,
        schedule: spec.schedule,
        extension: work_of_extension(JobExtension::clone(&spec.extension)).into(),

        task_id: plain.task_id,
        node_group: plain.node_group,
        content_type: plain.content_type,
        priority: plain.priority,
        retry: plain.retry,
        run_timeout: plain.run_timeout,
        start_deadline: plain.start_deadline,
        rely_on_previous_cycle: plain.rely_on_previous_cycle,
        misfire: plain.misfire,
        misfire_after: plain.misfire_after,
        on_conflict: plain.on_conflict,
        submit_node_group: plain.submit_node_group,
        need_feedback: plain.need_feedback,
        trace: plain.trace,
        submitted_by: plain.submitted_by,
    })
}

fn work_of_extension(fields: JobExtension) -> JobExtension {
    let plain = JobExtension::default();
    JobExtension {
        workflow: fields.workflow.as_deref().map(work_of_workflow),
        sharding: fields.sharding.map(|fan_out| Box::new(work_of_fan_out(*fan_out))),
        calendar: fields.calendar,
        shift: fields.shift,
        start: fields.start,
        end: fields.end,
        on_demand: fields.on_demand,
        fixed_delay: fields.fixed_delay,
        count_runs: fields.count_runs,

        actor: plain.actor,
        backfill: plain.backfill,
        keeps_position: plain.keeps_position,
        description: plain.description,
        owner: plain.owner,
        tags: plain.tags,
        notify: plain.notify,
        route: plain.route,
        may_spawn: plain.may_spawn,
        parent: plain.parent,
        gate: plain.gate,
        debounce: plain.debounce,
        spread: plain.spread,
        finish_within: plain.finish_within,
        report_on: plain.report_on,
        at_most_once: plain.at_most_once,
    }
}

fn work_of_workflow(workflow: &Workflow) -> Arc<Workflow> {
    let steps = workflow.steps.iter().cloned().map(work_of_step).collect();
    Arc::new(Workflow { steps, on_failure: Workflow::default().on_failure })
}

pub(super) fn work_of_step(step: Step) -> Step {
    Step {
        name: step.name,
        kind: step.kind,
        node_group: step.node_group,
        payload: step.payload,
        payload_from: step.payload_from,
        params: step.params,
        after: step.after,
        when: step.when,
        only_if: step.only_if,
        delay: step.delay,
        approval: step.approval,
        signal: step.signal,
        fan_out: work_of_fan_out(step.fan_out),
        workflow: step.workflow.as_deref().map(work_of_workflow),

        content_type: None,
        priority: None,
        retry: RetryPolicy::default(),
        run_timeout: None,
        start_deadline: None,
        labels: Labels::new(),
        sticky: false,
        may_spawn: Vec::new(),
        need_feedback: false,
        gate: None,
        optional: false,
        secrets: None,
        approvers: Vec::new(),
        at_most_once: false,
    }
}

fn work_of_fan_out(fan_out: FanOut) -> FanOut {
    FanOut { children: fan_out.children, parallel: 0, tolerate: 0 }
}
