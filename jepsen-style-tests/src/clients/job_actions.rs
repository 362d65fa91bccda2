//! Client calls for the four job actions: suspend, resume, trigger and delete.

use raftsman::protocol::pb;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use serde_json::Value;
use tonic::Status;

use crate::clients::logical_client::{JobHandle, timed};
use crate::cluster::access::Channel;
use crate::history::responses;

/// An action that a client can perform on a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActionKind {
    Suspend,
    Resume,
    Trigger,
    Delete,
}

/// The result of a job action, in the form that the history records.
#[derive(Clone, Debug)]
pub(crate) struct ActionOutcome {
    pub(crate) result: Value,
    pub(crate) committed: Option<pb::Committed>,
}

/// Sends a job action. The four RPCs differ only in their names and types.
macro_rules! call {
    ($jobs:ident.$call:ident, $task:ident, $idempotency:ident, $target:ident in $request:ident, $encode:path) => {{
        let target = match &$task.job_id {
            Some(id) => pb::$target::Target::JobId(id.clone()),
            None => pb::$target::Target::Task($task.key()),
        };
        let request =
            pb::$request { target: Some(target), idempotency: $idempotency, ..pb::$request::default() };
        let response = $jobs.$call(timed(request)).await?.into_inner();
        Ok(ActionOutcome { result: $encode(&response), committed: response.committed })
    }};
}

impl ActionKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            ActionKind::Suspend => "suspend",
            ActionKind::Resume => "resume",
            ActionKind::Trigger => "trigger",
            ActionKind::Delete => "delete",
        }
    }

    pub(crate) async fn call(
        self,
        jobs: &mut JobServiceClient<Channel>,
        task: &JobHandle,
        idempotency: Option<pb::Idempotency>,
    ) -> Result<ActionOutcome, Status> {
        match self {
            ActionKind::Suspend => {
                call!(jobs.suspend, task, idempotency, suspend_request in SuspendRequest, responses::suspended)
            }
            ActionKind::Resume => {
                call!(jobs.resume, task, idempotency, resume_request in ResumeRequest, responses::resumed)
            }
            ActionKind::Trigger => {
                call!(jobs.trigger, task, idempotency, trigger_request in TriggerRequest, responses::triggered)
            }
            ActionKind::Delete => {
                call!(jobs.delete, task, idempotency, delete_request in DeleteRequest, responses::deleted)
            }
        }
    }
}
