//! Extracts the node groups, kinds and jobs that a request names, and checks them against a token's scope.

use std::sync::Arc;

use axum::body::Bytes;
use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use raftsman_domain::{JobId, JobSpec, Kind, NodeGroup, RunId, Scope, TaskId};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::json::PROTOCOL;
use raftsman_protocol::{FRAME_HEADER_BYTES, Reason, RpcError};
use raftsman_state_machine::ReadRows;
use raftsman_state_machine::schema::reply::NO_JOB_IN_SCOPE;

use crate::common::handler_support::DEADLINE;

/// The resources that a request message names.
#[derive(Debug, Default)]
pub(crate) struct RequestTargets {
    groups: Vec<String>,
    kinds: Vec<String>,
    jobs: Vec<String>,
    tasks: Vec<(String, String)>,
}

impl RequestTargets {
    /// Returns `None` if the message cannot be decoded.
    pub(crate) fn read(service: &str, method: &str, body: &Bytes) -> Option<RequestTargets> {
        let service = PROTOCOL.get_service_by_name(&format!("raftsman.v1.{service}"))?;
        let call = service.methods().find(|call| call.name() == method)?;
        let (head, message) = body.split_at_checked(FRAME_HEADER_BYTES)?;
        // The server does not offer compression, so a compressed message is treated as undecodable.
        let is_plain = head[0] == 0 && !call.is_client_streaming();
        let message = DynamicMessage::decode(call.input(), message).ok().filter(|_| is_plain)?;
        let mut targets = RequestTargets::default();
        targets.add(&message);
        Some(targets)
    }

    fn add(&mut self, message: &DynamicMessage) {
        if message.descriptor().full_name() == "raftsman.v1.TaskKey" {
            let text = |name: &str| {
                let field = message.get_field_by_name(name);
                field.and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
            };
            self.tasks.push((text("node_group"), text("task_id")));
            return;
        }
        for (field, value) in message.fields() {
            match (field.name(), value) {
                ("node_group", Value::String(group)) => self.groups.push(group.clone()),
                ("name", Value::String(group)) if message.descriptor().name() == "DeleteNodeGroupRequest" => {
                    self.groups.push(group.clone());
                }
                ("kind", Value::String(kind)) => self.kinds.push(kind.clone()),
                ("job_id" | "run_id", Value::String(job)) => self.jobs.push(job.clone()),
                ("job_ids" | "run_ids" | "ids", Value::List(jobs)) => {
                    self.jobs.extend(jobs.iter().filter_map(|job| job.as_str().map(str::to_owned)));
                }
                // Returned steps are limited by the job's `may_spawn`, not by the TaskTracker's token.
                ("steps", _) if message.descriptor().name() == "EmitRequest" => {}
                (_, Value::Message(inner)) => self.add(inner),
                (_, Value::List(all)) => {
                    all.iter().filter_map(Value::as_message).for_each(|inner| self.add(inner));
                }
                _ => {}
            }
        }
    }

    /// Describes the first node group or kind outside `scope`. A request that names no node group or job is
    /// also outside a limited scope.
    pub(crate) fn first_outside_scope(&self, scope: &Scope) -> Option<String> {
        if scope.is_all() {
            return None;
        }
        let group_of_task = self.tasks.iter().map(|(group, _)| group);
        let mut groups = self.groups.iter().chain(group_of_task);
        let has = |group: &str| NodeGroup::new(group).is_ok_and(|group| scope.has_group(&group));
        if let Some(group) = groups.find(|group| !has(group)) {
            return Some(format!("node group {group:?}; use a token whose scope includes it"));
        }
        let has_kind = |kind: &str| Kind::new(kind).is_ok_and(|kind| scope.has_kind(&kind));
        if let Some(kind) = self.kinds.iter().find(|kind| !has_kind(kind)) {
            return Some(format!("kind {kind:?}; use a token whose scope includes it"));
        }
        let names_none = self.groups.is_empty() && self.names_no_job();
        names_none.then(|| "all node groups; name one node group in the request".into())
    }

    pub(crate) fn names_no_job(&self) -> bool {
        self.jobs.is_empty() && self.tasks.is_empty()
    }

    /// Checks that all named jobs are within `scope`. A job outside the scope produces the same error as a
    /// job that does not exist.
    pub(crate) async fn check_jobs_in_scope(
        &self,
        tracker: &JobTracker,
        scope: &Scope,
    ) -> Result<(), RpcError> {
        if scope.is_all() {
            return Ok(());
        }
        let is_within = |job: JobId| spec_of(tracker, job).is_some_and(|spec| scope.has_job(&spec));
        let outside = || {
            let job = self.jobs.iter().find(|job| !job_of(job).is_some_and(is_within));
            job.or_else(|| {
                let task = self.tasks.iter().find(|task| !job_of_task(tracker, task).is_some_and(is_within));
                task.map(|(_, task)| task)
            })
        };
        if outside().is_none() {
            return Ok(());
        }
        // The job may just have been submitted through another JobTracker, so catch up with the leader and
        // check again.
        let _best_effort = tracker.linearize(DEADLINE).await;
        match outside() {
            None => Ok(()),
            Some(job) => {
                let text = format!("job {job} {NO_JOB_IN_SCOPE}");
                Err(RpcError::not_applied(Reason::JobNotFound, text))
            }
        }
    }
}

fn spec_of(tracker: &JobTracker, job: JobId) -> Option<Arc<JobSpec>> {
    let row = tracker.read(|machine| machine.tables().job(job)).ok().flatten()?;
    Some(Arc::clone(&row.spec))
}

fn job_of_task(tracker: &JobTracker, (group, task): &(String, String)) -> Option<JobId> {
    let (group, task) = (NodeGroup::new(group).ok()?, TaskId::new(task).ok()?);
    tracker.read(|machine| machine.tables().find_job(&group, &task)).ok().flatten()
}

/// Returns the job that a job id or a run id refers to. The path to a nested run stands for the run at which it starts.
fn job_of(text: &str) -> Option<JobId> {
    let text = text.match_indices('/').nth(1).map_or(text, |(end, _)| &text[..end]);
    text.parse::<JobId>().ok().or_else(|| text.parse::<RunId>().ok().map(|run| run.job))
}

#[cfg(test)]
mod tests {
    use raftsman_protocol::pb;

    use super::*;

    fn is_in_scope(service: &str, method: &str, request: &impl prost::Message) -> bool {
        let body = Bytes::from([vec![0; FRAME_HEADER_BYTES], request.encode_to_vec()].concat());
        let scope = Scope { groups: vec![NodeGroup::new("own").unwrap()], kinds: Vec::new() };
        RequestTargets::read(service, method, &body).unwrap().first_outside_scope(&scope).is_none()
    }

    #[test]
    fn path_to_a_nested_run_belongs_to_the_job_at_its_start() {
        assert_eq!(job_of("42.0/3/regions[2]/deploy[0]"), Some("42.0".parse().unwrap()));
    }

    #[test]
    fn scope_applies_to_submitted_steps_but_not_to_returned_ones() {
        let steps = vec![pb::Step { node_group: "other".into(), ..Default::default() }];
        let job = pb::Job { node_group: "own".into(), steps: steps.clone(), ..Default::default() };
        assert!(!is_in_scope(
            "JobService",
            "Submit",
            &pb::SubmitRequest { jobs: vec![job], idempotency: None }
        ));
        for (group, expected) in [("own", true), ("other", false)] {
            let emit =
                pb::EmitRequest { node_group: group.into(), steps: steps.clone(), ..Default::default() };
            assert_eq!(is_in_scope("TaskTrackerService", "Emit", &emit), expected);
        }
    }
}
