//! The messages between the leader and TaskTracker sessions or listening JobClients, in domain types. `api`
//! converts them to and from protobuf.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{
    BizLogLine, ErrorOrigin, ExecutionId, Identity, Kind, Labels, Millis, NodeGroup, Outcome, RunId,
    SessionId, Timestamp, TrackerTraits,
};
use raftsman_state_machine::schema::command::Completion;
use raftsman_state_machine::schema::command::FeedbackFailure;
use raftsman_state_machine::schema::extension::CompletionExtension;
use raftsman_state_machine::schema::reply::{CompleteReply, Push};
use raftsman_state_machine::schema::row::FeedbackRow;
use raftsman_state_machine::schema::stats::TrackerStats;
use tokio::sync::mpsc;

/// The maximum number of messages queued for a session's stream. A TaskTracker that does not read is
/// disconnected. When it reconnects, the executions that it did not receive are pushed again.
pub const OUTBOX_MESSAGES_MAX: usize = 1024;

/// The sender for a session's stream.
pub type Outbox = mpsc::Sender<ToTracker>;

/// The first message of a TaskTracker on a new stream.
#[derive(Clone, Debug)]
pub struct Hello {
    pub node_group: NodeGroup,
    pub identity: Identity,
    pub start: u64,
    /// The number that the TaskTrackers of one process share, or 0 if the TaskTracker did not send one.
    pub process: u64,
    pub capacity: u32,
    pub kinds: BTreeSet<Kind>,
    pub traits: TrackerTraits,
    /// The kinds whose payloads are secret. The TaskTracker accepts each of them.
    pub secret_kinds: BTreeSet<Kind>,
    /// The kinds of the failure handlers that it accepts although `kinds` is empty.
    pub handler_kinds: BTreeSet<Kind>,
    pub labels: Labels,
    pub running: BTreeSet<ExecutionId>,
    /// The executions whose results have not been acknowledged yet.
    pub unacknowledged: BTreeSet<ExecutionId>,
    /// The TaskTracker accepts no pushes and only delivers its unacknowledged results.
    pub draining: bool,
    /// The sequence number of this stream within the process, or 0 if the TaskTracker did not send one.
    pub stream_number: u64,
}

/// A message from a TaskTracker after its hello.
#[derive(Clone, Debug)]
pub enum FromTracker {
    Completed {
        results: Vec<ExecutionResult>,
        /// The last log lines of these executions, which are stored before the results.
        lines: Vec<LogLines>,
        /// Whether the TaskTracker accepts another push.
        has_room: bool,
    },
    /// The TaskTracker returns these executions. `began` specifies whether they had started.
    Returned {
        executions: Vec<ExecutionId>,
        began: bool,
    },
    BizLogs(Vec<LogLines>),
    /// The TaskTracker is alive and is running these executions.
    Heartbeat {
        sequence: u64,
        running: BTreeSet<ExecutionId>,
    },
    /// The response to `Ask`: the TaskTracker does not know these executions.
    Unknown(Vec<ExecutionId>),
    /// Whether the TaskTracker currently accepts pushes.
    Accepting(bool),
    /// The TaskTracker's new concurrency.
    Resize(u32),
    /// The TaskTracker's per-minute statistics.
    Samples(Vec<Sample>),
    /// The TaskTracker is shutting down: it finishes its executions and accepts no others.
    Stopping,
    /// The TaskTracker has finished all its work and is leaving.
    Left {
        /// If set, the TaskTracker returns all later executions unstarted.
        highest_started: Option<ExecutionId>,
    },
}

/// A TaskTracker's statistics for one minute.
#[derive(Clone, Debug)]
pub struct Sample {
    /// The sequence number of the sample within the process.
    pub number: u64,
    pub minute: Timestamp,
    pub stats: TrackerStats,
}

#[derive(Clone, Debug)]
pub struct ExecutionResult {
    pub execution: ExecutionId,
    /// The run under which a stale result is recorded, if the TaskTracker specified it.
    pub run: Option<RunId>,
    pub outcome: Outcome,
    pub error_origin: Option<Box<ErrorOrigin>>,
    /// Whether the failure was expected, so that its run ends already dismissed.
    pub dismissed: bool,
    /// Whether the result was sent before without being acknowledged.
    pub resent: bool,
    /// The duration by the TaskTracker's clock, if it reported both the start and the end.
    pub took: Option<Millis>,
}

impl From<ExecutionResult> for Completion {
    fn from(result: ExecutionResult) -> Completion {
        Completion {
            execution: result.execution,
            run: result.run.unwrap_or_default(),
            outcome: result.outcome,
            resent: result.resent,
            extension: CompletionExtension {
                error_origin: result.error_origin.map(Into::into),
                dismissed: result.dismissed,
            },
        }
    }
}

/// Consecutive log lines of one execution. `first` is the number of the first line.
#[derive(Clone, Debug)]
pub struct LogLines {
    pub execution: ExecutionId,
    pub first: u64,
    pub lines: Vec<BizLogLine>,
}

/// A message from the leader to a TaskTracker.
#[derive(Clone, Debug)]
pub enum ToTracker {
    Welcome {
        session: SessionId,
        term: u64,
    },
    Rejected(SessionRejection),
    Push {
        term: u64,
        pushes: Vec<Push>,
    },
    /// Acknowledges a heartbeat. A majority confirmed the leadership after the heartbeat arrived.
    HeartbeatAck(u64),
    CompletedAck(Vec<(ExecutionId, CompleteReply)>),
    BizLogsAck(Vec<(ExecutionId, u64)>),
    /// Samples up to this number are committed.
    SamplesAck(u64),
    Terminate {
        execution: ExecutionId,
        /// The reason for the termination, as given by the user who requested it, if any.
        why: String,
    },
    Ask(Vec<ExecutionId>),
    /// An operator has started or stopped draining the TaskTracker.
    Drain {
        draining: bool,
        leave: bool,
        reason: String,
    },
    /// Sets the TaskTracker's concurrency.
    Resize(u32),
}

/// The reason why the leader rejects or closes a session stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionRejection {
    /// Another live process has this identity.
    IdentityInUse,
    /// Another stream of the same process carries the session.
    Replaced,
    /// The session is offline in the tables. The TaskTracker must send a new hello.
    SessionEnded,
    NotLeader,
}

/// The sender for a JobClient's stream.
pub type ClientOutbox = mpsc::Sender<ToClient>;

/// A message from a listening JobClient.
#[derive(Clone, Debug)]
pub enum FromClient {
    /// The handler succeeded for these runs.
    Acknowledged(Vec<RunId>),
    /// The handler failed for these runs.
    Failed(Vec<FeedbackFailure>),
}

/// A message from the leader to a listening JobClient.
#[derive(Clone, Debug)]
pub enum ToClient {
    Welcome { term: u64 },
    Feedback(Vec<(RunId, Arc<FeedbackRow>)>),
}
