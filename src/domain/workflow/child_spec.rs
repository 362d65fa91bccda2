//! Builds the specification of a child job from its step and from the job of its workflow.

use std::sync::Arc;

use super::{SpawnTarget, Step};
use crate::{JobGate, JobSpec, Route, Schedule, Timestamp};

impl Step {
    /// Returns the job that all children of the step have in common, if they are created at `now`.
    pub fn child_spec(&self, parent: &JobSpec, now: Timestamp) -> JobSpec {
        let node_group = self.node_group.as_ref().unwrap_or(&parent.node_group).clone();
        let kind = self.kind.as_ref().unwrap_or(&parent.kind).clone();
        let mut child = JobSpec {
            content_type: self.content_type.as_ref().unwrap_or(&parent.content_type).clone(),
            payload: self.payload.as_ref().unwrap_or(&parent.payload).clone(),
            params: parent.params.clone(),
            priority: self.priority.unwrap_or(parent.priority),
            schedule: self.delay.map_or(Schedule::RealTime, |delay| Schedule::TriggerTime(now + delay)),
            retry: self.retry,
            run_timeout: self.run_timeout,
            start_deadline: self.start_deadline,
            submit_node_group: parent.submit_node_group.clone(),
            need_feedback: self.need_feedback && parent.submit_node_group.is_some(),
            trace: parent.trace.clone(),
            secret_params: parent.secret_params.clone(),
            submitted_by: parent.submitted_by.clone(),
            extension: parent.extension.inherited_by_child().into(),
            ..JobSpec::new(node_group, parent.task_id.clone(), kind)
        };
        child.params.extend(self.params.clone());
        // A step that only waits is a workflow without steps, which succeeds as soon as it starts.
        child.extension.workflow = self.workflow.clone().or_else(|| self.kind.is_none().then(Arc::default));
        child.extension.may_spawn = self.child_may_spawn(parent);
        child.extension.route = self.child_route(parent, child.node_group == parent.node_group);
        child.extension.gate =
            self.gate.as_ref().map(|gate| Box::new(JobGate::new(gate.name.clone(), gate.key.clone())));
        child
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
