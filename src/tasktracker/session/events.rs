//! The inputs and outputs of the session state machine.

use std::sync::Arc;

use bytes::Bytes;
use pb::session_request::Message as ToCluster;
use pb::session_response::Message as FromCluster;
use raftsman_domain::{ExecutionId, Labels, Millis, TrackerTraits};
use raftsman_protocol::{Reason, pb};

use super::samples::ProcessUsage;
use crate::StopCause;
use crate::pool::EndedExecution;

/// The description of this TaskTracker that is sent in the hello.
#[derive(Clone, Debug)]
pub(crate) struct TaskTrackerInfo {
    pub(crate) node_group: String,
    pub(crate) identity: String,
    pub(crate) start_number: u64,
    pub(crate) process_number: u64,
    pub(crate) capacity: u32,
    /// The job kinds that it runs. Empty means all.
    pub(crate) kinds: Vec<String>,
    pub(crate) traits: TrackerTraits,
    pub(crate) secret_kinds: Vec<String>,
    pub(crate) failure_handler_kinds: Vec<String>,
    pub(crate) labels: Labels,
    pub(crate) host: String,
    pub(crate) pid: u32,
}

/// An input of the session.
#[derive(Debug)]
pub(crate) enum Event {
    /// A stream is being opened. Its first message must be the hello.
    Opened,
    /// A message arrived from the cluster.
    Received(FromCluster),
    /// The cluster confirmed an [`Effect::RenewLease`] of this time.
    LeaseRenewed(Millis),
    /// The stream ended.
    StreamLost,
    /// An execution finished, with its last log lines.
    Ended(EndedExecution, Vec<pb::BizLogLine>),
    /// The cluster has committed the at-most-once mark of an execution.
    MarkConfirmed(ExecutionId),
    /// User code wrote log lines.
    Lines(ExecutionId, Vec<pb::BizLogLine>),
    /// User code reported its progress.
    Progress(Vec<pb::ExecutionProgress>),
    /// A minute has ended, with the process's resource usage.
    Minute(ProcessUsage),
    /// Stop accepting work, finish the running executions and exit. Executions still running after `timeout`
    /// are interrupted.
    Drain { timeout: Millis },
    /// The TaskTracker's own process changed the concurrency.
    Concurrency(u32),
    /// The host is too busy for new work, for this reason. `None` resumes.
    Pause(Option<String>),
}

/// An action that the event loop must perform. Effects are performed in order.
#[derive(Debug, PartialEq)]
#[expect(
    clippy::large_enum_variant,
    reason = "most effects are messages, so boxing them would only add allocations"
)]
pub(crate) enum Effect {
    Send(ToCluster),
    /// Send this heartbeat beside the stream, whose acknowledgements are late.
    RenewLease(Box<pb::PollRequest>),
    /// Start an execution. The payload has been moved out of the push, so the runner is its only owner.
    Start(Arc<pb::JobPush>, Bytes),
    /// Ask an execution to stop. It will be killed after `grace`.
    Stop {
        execution: ExecutionId,
        cause: StopCause,
        grace: Millis,
    },
    Kill(ExecutionId),
    /// Save a result in the FailStore.
    SaveResult((u64, Bytes)),
    /// Save an execution's log lines beside its result.
    SaveLines((u64, Bytes)),
    /// Remove the acknowledged results of these executions from the FailStore.
    RemoveResults(Vec<u64>),
    /// Set the maximum number of log bytes per execution.
    LimitLines(u64),
    /// Close the stream and open another, after a delay if one is given.
    Reopen {
        why: String,
        after: Option<Millis>,
    },
    /// The cluster rejected this TaskTracker permanently.
    GiveUp {
        reason: Option<Reason>,
        message: String,
    },
    /// The drain is complete: close the stream and exit.
    Finished,
}
