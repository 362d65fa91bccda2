//! Builds the specification of a child job from its step and from the job of its workflow.
//!
//! Every field of the step and of the child is named here, so a new field does not compile until it is handled.

use std::sync::Arc;

use super::{SpawnTarget, Step};
use crate::{JobGate, JobSpec, Route, Schedule, SecretParams, Timestamp};

impl Step {
    /// Returns the job that all children of the step have in common, if they are created at `now`.
    pub fn child_spec(&self, parent: &JobSpec, now: Timestamp) -> JobSpec {
        let Step {
            kind,
            node_group,
            content_type,
            payload,
            params,
            priority,
            retry,
            run_timeout,
            start_deadline,
            delay,
            need_feedback,
            workflow,
            gate,
            at_most_once,
            // The methods below read these fields.
            labels: _,
            sticky: _,
            may_spawn: _,
            secrets: _,
            // The state machine applies these fields, because they depend on the progress of the run.
            name: _,
            payload_from: _,
            after: _,
            when: _,
            approval: _,
            approvers: _,
            signal: _,
            fan_out: _,
            only_if: _,
            optional: _,
        } = self;
        let plain = JobSpec::new(
            node_group.as_ref().unwrap_or(&parent.node_group).clone(),
            parent.task_id.clone(),
            kind.as_ref().unwrap_or(&parent.kind).clone(),
        );
        let mut child = JobSpec {
            task_id: plain.task_id,
            node_group: plain.node_group,
            kind: plain.kind,
            content_type: content_type.as_ref().unwrap_or(&parent.content_type).clone(),
            payload: payload.as_ref().unwrap_or(&parent.payload).clone(),
            params: parent.params.clone(),
            priority: priority.unwrap_or(parent.priority),
            schedule: delay.map_or(Schedule::RealTime, |delay| Schedule::TriggerTime(now + delay)),
            retry: *retry,
            run_timeout: *run_timeout,
            start_deadline: *start_deadline,
            submit_node_group: parent.submit_node_group.clone(),
            need_feedback: *need_feedback && parent.submit_node_group.is_some(),
            trace: parent.trace.clone(),
            secret_params: self.child_secrets(parent),
            submitted_by: parent.submitted_by.clone(),
            extension: parent.extension.inherited_by_child().into(),
            // A child runs once and holds no task key, so these fields have no effect on it.
            rely_on_previous_cycle: plain.rely_on_previous_cycle,
            misfire: plain.misfire,
            misfire_after: plain.misfire_after,
            on_conflict: plain.on_conflict,
        };
        child.params.extend(params.clone());
        // A step that only waits is a workflow without steps, which succeeds as soon as it starts.
        child.extension.workflow = workflow.clone().or_else(|| kind.is_none().then(Arc::default));
        child.extension.at_most_once = (child.extension.at_most_once || *at_most_once) && !self.only_waits();
        child.extension.may_spawn = self.child_may_spawn(parent);
        child.extension.route = self.child_route(parent, child.node_group == parent.node_group);
        child.extension.gate =
            gate.as_ref().map(|gate| Box::new(JobGate::new(gate.name.clone(), gate.key.clone())));
        child
    }

    fn child_secrets(&self, parent: &JobSpec) -> SecretParams {
        let mut secrets = parent.secret_params.reveal().clone();
        if let Some(names) = &self.secrets {
            secrets.retain(|name, _| names.contains(name));
        }
        SecretParams::new(secrets)
    }

    /// An inherited list names its node groups, because the child may be in a different one.
    fn child_may_spawn(&self, parent: &JobSpec) -> Vec<SpawnTarget> {
        if !self.may_spawn.is_empty() {
            return self.may_spawn.clone();
        }
        let inherited = parent.spawn_targets().into_iter();
        let mut targets: Vec<SpawnTarget> =
            inherited.map(|(group, kind)| SpawnTarget { kind, node_group: Some(group) }).collect();
        targets.sort();
        targets
    }

    fn child_route(&self, parent: &JobSpec, is_in_same_group: bool) -> Option<Box<Route>> {
        let inherited = parent.extension.route.as_deref();
        let in_group = inherited.filter(|_| is_in_same_group);
        let labels = match in_group {
            Some(route) if self.labels.is_empty() => route.labels.clone(),
            Some(_) | None => self.labels.clone(),
        };
        let sticky_key = inherited.filter(|_| self.sticky).and_then(|route| route.sticky_key.clone());
        // The nested steps of a broadcast stay on its TaskTracker.
        let pin = in_group.and_then(|route| route.pin.clone());
        Route { labels, sticky_key, pin }.unless_empty()
    }
}
