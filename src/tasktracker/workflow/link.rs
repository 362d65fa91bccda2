//! Makes the `Emit`, `ReadInputs`, `WriteCheckpoint` and `ReadCheckpoints` calls of running executions.
//!
//! All calls are idempotent, so they are retried until the cluster rejects their content or the execution is asked to
//! stop. The session asks for that before the cluster gives the run to another TaskTracker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman_connection::{
    Backoff, ClusterConnection, ClusterView, GrpcChannel, LogThrottle, MESSAGE_BYTES_MAX, Target,
};
use raftsman_domain::ExecutionId;
use raftsman_protocol::{Reason, RpcError, pb};
use tonic::{Response, Status};

use crate::checkpoint::TestCheckpoints;
use crate::{JobContext, JobError};

/// The time limit of one attempt. It is longer than an election.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest pause between attempts, even if the cluster asks for a longer one.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// How long the write of a checkpoint is retried after a stop request.
const STORE_GRACE: Duration = Duration::from_secs(1);

/// The identity and drain state of a TaskTracker, and the destination of its executions' calls.
#[derive(Debug)]
pub(crate) struct WorkflowLink {
    pub(crate) identity: String,
    pub(crate) is_draining: AtomicBool,
    /// The executions whose at-most-once mark is committed, until the event loop has told the session.
    pub(crate) confirmed_marks: Mutex<Vec<ExecutionId>>,
    destination: Destination,
    #[cfg(feature = "cli")]
    pub(crate) input_cache: Arc<crate::shell::InputCache>,
}

#[derive(Debug)]
enum Destination {
    Cluster(ClusterConnection),
    Memory(Arc<InMemory>),
}

/// Replaces the cluster in tests of runners.
#[derive(Debug, Default)]
pub(crate) struct InMemory {
    pub(crate) inputs: Vec<pb::Input>,
    pub(crate) inputs_read: AtomicUsize,
    pub(crate) emitted: Mutex<Vec<pb::EmitRequest>>,
    pub(crate) checkpoints: TestCheckpoints,
}

/// The reason why a call failed for good.
#[derive(Debug)]
pub(crate) enum LinkError {
    /// Another execution would be rejected too.
    Rejected(String),
    /// Another execution may succeed.
    Interrupted(String),
}

impl LinkError {
    pub(crate) fn to_job_error(&self) -> anyhow::Error {
        match self {
            LinkError::Rejected(why) => JobError::fail(why.clone()),
            LinkError::Interrupted(why) => anyhow::Error::msg(why.clone()),
        }
    }
}

impl WorkflowLink {
    pub(crate) fn to_cluster(identity: &str, connection: ClusterConnection) -> Arc<WorkflowLink> {
        WorkflowLink::new(identity, Destination::Cluster(connection))
    }

    pub(crate) fn in_memory(identity: &str, memory: Arc<InMemory>) -> Arc<WorkflowLink> {
        WorkflowLink::new(identity, Destination::Memory(memory))
    }

    fn new(identity: &str, destination: Destination) -> Arc<WorkflowLink> {
        Arc::new(WorkflowLink {
            identity: identity.into(),
            is_draining: AtomicBool::new(false),
            confirmed_marks: Mutex::default(),
            destination,
            #[cfg(feature = "cli")]
            input_cache: Arc::default(),
        })
    }

    /// Returns the id of the cluster, once a JobTracker has reported it.
    #[cfg(feature = "cli")]
    pub(crate) async fn cluster_id(&self) -> String {
        match &self.destination {
            Destination::Cluster(connection) => connection.cluster_id().await,
            Destination::Memory(_) => "in-memory".to_owned(),
        }
    }

    pub(super) async fn emit(&self, context: &JobContext, request: pb::EmitRequest) -> Result<(), LinkError> {
        match &self.destination {
            Destination::Cluster(connection) => {
                let call = |channel: GrpcChannel| {
                    let request = request.clone();
                    async move { TaskTrackerServiceClient::new(channel).emit(request).await }
                };
                retry(connection, context, "send the items or steps", Duration::ZERO, call).await?;
            }
            Destination::Memory(memory) => memory.emitted.lock().push(request),
        }
        Ok(())
    }

    pub(super) async fn read_inputs(
        &self,
        context: &JobContext,
        request: pb::ReadInputsRequest,
    ) -> Result<pb::ReadInputsResponse, LinkError> {
        match &self.destination {
            Destination::Cluster(connection) => {
                let call = |channel: GrpcChannel| {
                    let request = request.clone();
                    let mut client =
                        TaskTrackerServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
                    async move { client.read_inputs(request).await }
                };
                retry(connection, context, "read the inputs", Duration::ZERO, call).await
            }
            Destination::Memory(memory) => {
                let first: usize = request.page_token.parse().unwrap_or(0);
                let is_wanted = |input: &&pb::Input| request.step.is_empty() || input.step == request.step;
                let mut rest = memory.inputs.iter().filter(is_wanted).skip(first);
                let inputs: Vec<_> =
                    rest.by_ref().take(request.page_size.unsigned_abs() as usize).cloned().collect();
                memory.inputs_read.fetch_add(inputs.len(), Ordering::Relaxed);
                let next_page_token =
                    rest.next().map(|_| (first + inputs.len()).to_string()).unwrap_or_default();
                let inputs_id = context
                    .parent()
                    .map(|parent| format!("{} {}", parent.run_id, parent.step))
                    .unwrap_or_default();
                Ok(pb::ReadInputsResponse { inputs, next_page_token, inputs_id })
            }
        }
    }

    pub(crate) async fn write_checkpoint(
        &self,
        context: &JobContext,
        action: &str,
        request: pb::WriteCheckpointRequest,
    ) -> Result<pb::WriteCheckpointResponse, LinkError> {
        let connection = match &self.destination {
            Destination::Cluster(connection) => connection,
            Destination::Memory(memory) => return memory.checkpoints.write(request),
        };
        let call = |channel: GrpcChannel| {
            let request = request.clone();
            async move {
                let response = TaskTrackerServiceClient::new(channel).write_checkpoint(request).await?;
                check_echo(context, response.get_ref().execution).map(|()| response)
            }
        };
        retry(connection, context, action, STORE_GRACE, call).await
    }

    pub(crate) async fn read_checkpoints(
        &self,
        context: &JobContext,
        request: pb::ReadCheckpointsRequest,
    ) -> Result<pb::ReadCheckpointsResponse, LinkError> {
        let connection = match &self.destination {
            Destination::Cluster(connection) => connection,
            Destination::Memory(memory) => return Ok(memory.checkpoints.read()),
        };
        let call = |channel: GrpcChannel| {
            let request = request.clone();
            async move {
                let response = TaskTrackerServiceClient::new(channel).read_checkpoints(request).await?;
                check_echo(context, response.get_ref().execution).map(|()| response)
            }
        };
        retry(connection, context, "read the checkpoints", Duration::ZERO, call).await
    }
}

/// Treats a response that does not repeat the execution id as foreign, so that a proxy cannot confirm a commit.
fn check_echo(context: &JobContext, execution: u64) -> Result<(), Status> {
    match execution == context.fencing_token() {
        true => Ok(()),
        false => Err(Status::internal("the response does not name the execution")),
    }
}

/// Repeats `call` until it succeeds, fails permanently or `grace` has passed after a stop request. An execution that was
/// already asked to stop still gets one attempt, so that a runner that finishes within its grace period can succeed.
async fn retry<T, Calling>(
    connection: &ClusterConnection,
    context: &JobContext,
    action: &str,
    grace: Duration,
    call: impl Fn(GrpcChannel) -> Calling,
) -> Result<T, LinkError>
where
    Calling: Future<Output = Result<Response<T>, Status>>,
{
    let mut backoff = Backoff::seeded(context.fencing_token());
    let mut log = LogThrottle::default();
    let mut stopped = std::pin::pin!(async {
        context.stop.requested().await;
        if !grace.is_zero() {
            tokio::time::sleep(grace).await;
        }
        // The job sees the stop only if it ends this call.
        context.stop.mark_observed();
    });
    loop {
        let target = tokio::select! {
            biased;
            target = connection.target() => target,
            () = &mut stopped => {
                return Err(LinkError::Interrupted(format!("cannot {action}: no JobTracker is reachable")));
            }
        };
        let error = match attempt(connection, &target, call(target.channel.clone())).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let why = format!("cannot {action}: {error}");
        if error.reason == Reason::ExecutionUnknown {
            return Err(LinkError::Interrupted(why));
        }
        if !error.is_temporary() && !error.is_denial() {
            return Err(LinkError::Rejected(why));
        }
        // Leader changes and backpressure are routine.
        if (error.is_foreign() || !error.is_retryable()) && log.allows() {
            raftsman_log::warn!("{why}; retrying");
        }
        let pause = error.retry_after.unwrap_or_else(|| backoff.next_delay()).min(PAUSE_MAX);
        tokio::select! {
            biased;
            () = &mut stopped => return Err(LinkError::Interrupted(why)),
            () = tokio::time::sleep(pause) => {}
        }
    }
}

async fn attempt<T>(
    connection: &ClusterConnection,
    target: &Target,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, RpcError> {
    let leader_changed = async {
        let is_other =
            |view: &ClusterView| view.target.as_ref().is_some_and(|new| new.leads && !new.is_same(target));
        // This cannot fail, because the connection owns the sender.
        let _ = connection.watch().wait_for(is_other).await;
    };
    let result = tokio::select! {
        result = async { target.monitor(call).await? } => result,
        // A follower forwards the call to the current leader, so only a call to the leader is abandoned.
        () = leader_changed, if target.leads => {
            return Err(RpcError::unknown(Reason::OutcomeUnknown, "the leader changed"));
        }
        () = tokio::time::sleep(ATTEMPT_TIMEOUT) => {
            return Err(RpcError::unknown(Reason::DeadlineExceeded, format!("no response within {ATTEMPT_TIMEOUT:?}")));
        }
    };
    result.map(Response::into_inner).map_err(|status| connection.report_failure(target, status))
}
