//! The messages to the leader's loop, and the bookkeeping that routes each command's result back to its
//! origin.

use std::collections::BTreeSet;

use raftsman_dispatch::client_notifier::Subscription;
use raftsman_domain::{ExecutionId, Identity, Kind, NodeGroup, RunId, SessionId};
use raftsman_state_machine::schema::command::{JobPlan, OfflineReason, Purge};
use raftsman_state_machine::{Applied, Envelope, LogEntry, Reply};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::leader::admission::controller::{AdmissionPermit, AdmissionQueue};
use crate::session_messages::{ClientOutbox, FromClient, FromTracker, Hello, Outbox};

/// The result of a caller's command.
#[derive(Debug)]
pub enum ProposalOutcome {
    Applied {
        index: u64,
        reply: Reply,
    },
    /// The command was definitely not applied.
    NotApplied,
    /// Leadership was lost after the command was proposed, so it may or may not be applied.
    Unknown,
}

/// A message to the leader's loop.
#[derive(Debug)]
pub enum ToLeader {
    Propose {
        queue: AdmissionQueue,
        envelope: Envelope,
        permit: AdmissionPermit,
        reply: oneshot::Sender<ProposalOutcome>,
    },
    Hello {
        hello: Hello,
        outbox: Outbox,
        stream: u64,
    },
    FromTracker {
        stream: u64,
        message: FromTracker,
        permit: AdmissionPermit,
    },
    /// A heartbeat that arrived beside the session's stream. The reply says whether that stream is open.
    RenewLease {
        session: SessionId,
        owner: (NodeGroup, Identity),
        permit: AdmissionPermit,
        reply: oneshot::Sender<bool>,
    },
    Detached {
        stream: u64,
    },
    /// The stream of a polling TaskTracker has closed, and no response has included an execution above `highest_sent`.
    PollerDetached {
        stream: u64,
        highest_sent: ExecutionId,
    },
    /// Stops dispatching while the channel is open. The leader sends `true` once its dispatches have arrived.
    PauseDispatch(watch::Sender<bool>),
    Planned(Vec<JobPlan>),
    /// The result of the search for old runs.
    SearchResult(Option<Purge>),
    /// A JobClient starts listening for feedback.
    Listen {
        listening: Subscription,
        outbox: ClientOutbox,
        stream: u64,
    },
    FromClient {
        stream: u64,
        message: FromClient,
        permit: AdmissionPermit,
        /// Signalled when the message is committed, and dropped if that is uncertain.
        done: Option<oneshot::Sender<()>>,
    },
    /// A JobClient's stream ended.
    Unlisten {
        stream: u64,
    },
    /// Requests the list of listening JobClients.
    Listeners(oneshot::Sender<Vec<Subscription>>),
}

/// The source of a command, which determines how its result is handled.
#[derive(Debug)]
pub(super) enum Origin {
    Caller {
        reply: oneshot::Sender<ProposalOutcome>,
        _permit: AdmissionPermit,
    },
    Hello(Box<PendingSession>),
    Completed {
        session: SessionId,
        executions: Vec<ExecutionId>,
        _permit: AdmissionPermit,
    },
    BizLogs {
        session: SessionId,
        up_to: Vec<(ExecutionId, u64)>,
        _permit: AdmissionPermit,
    },
    Samples {
        session: SessionId,
        up_to: u64,
        _permit: AdmissionPermit,
    },
    Dispatch {
        session: SessionId,
        requested: u32,
    },
    Offline {
        session: SessionId,
        reason: OfflineReason,
    },
    Plan,
    Search,
    Tick,
    /// An acknowledgement or failure from a JobClient, or a handler timeout.
    Feedback {
        group: NodeGroup,
        runs: Vec<RunId>,
        done: Option<oneshot::Sender<()>>,
        _permit: Option<AdmissionPermit>,
    },
    Internal,
}

impl Origin {
    /// Returns when the command was admitted, or `None` if it has no admission permit or was held on purpose.
    pub(super) fn received(&self) -> Option<Instant> {
        match self {
            Origin::Caller { _permit: permit, .. }
            | Origin::Completed { _permit: permit, .. }
            | Origin::BizLogs { _permit: permit, .. } => Some(permit.admitted_at()),
            Origin::Feedback { _permit: permit, .. } => permit.as_ref().map(AdmissionPermit::admitted_at),
            Origin::Hello(_)
            | Origin::Samples { .. }
            | Origin::Dispatch { .. }
            | Origin::Offline { .. }
            | Origin::Plan
            | Origin::Search
            | Origin::Tick
            | Origin::Internal => None,
        }
    }
}

/// A session whose `TrackerOnline` command is in flight.
#[derive(Debug)]
pub(super) struct PendingSession {
    pub(super) hello: Hello,
    pub(super) outbox: Outbox,
    pub(super) stream: u64,
}

/// An entry to propose, with its bookkeeping.
pub(in crate::leader) type BuiltEntry = (LogEntry, InFlightEntry);

/// The bookkeeping for an entry that is in flight.
#[derive(Debug)]
pub struct InFlightEntry {
    pub(super) origins: Vec<Origin>,
    /// When the entry's earliest command was admitted.
    pub(in crate::leader) received: Instant,
    pub(super) built: std::time::Instant,
    /// The runs that the entry will make ready, so that later entries take them into account.
    pub(super) expected: Vec<(NodeGroup, Kind, usize)>,
    /// The groups that need a dispatch after the entry, because it frees slots that no origin accounts for.
    pub(super) freed_groups: BTreeSet<NodeGroup>,
}

impl InFlightEntry {
    /// Reports the results to the callers after the term has ended. Sessions need none, because they have
    /// moved to the next leader.
    pub(in crate::leader) fn reply_to_callers(self, result: Result<Applied, ProposalOutcome>) {
        let callers = self.origins.into_iter().map(|origin| match origin {
            Origin::Caller { reply, .. } => Some(reply),
            Origin::Hello(_)
            | Origin::Completed { .. }
            | Origin::BizLogs { .. }
            | Origin::Samples { .. }
            | Origin::Dispatch { .. }
            | Origin::Offline { .. }
            | Origin::Plan
            | Origin::Search
            | Origin::Tick
            | Origin::Feedback { .. }
            | Origin::Internal => None,
        });
        let (index, replies, unknown) = match result {
            Ok(applied) => (applied.index, applied.replies, ProposalOutcome::Unknown),
            Err(outcome) => (0, Vec::new(), outcome),
        };
        let definite = matches!(unknown, ProposalOutcome::NotApplied);
        let mut replies = replies.into_iter();
        for caller in callers {
            let outcome = match replies.next() {
                Some(reply) => ProposalOutcome::Applied { index, reply },
                None if definite => ProposalOutcome::NotApplied,
                None => ProposalOutcome::Unknown,
            };
            // The caller may have gone away.
            let _ = caller.map(|caller| caller.send(outcome));
        }
    }
}
