//! The messages to the leader's loop, and the bookkeeping that routes each command's result back to its
//! origin.

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::dispatch::client_notifier::Listening;
use crate::domain::{ExecutionId, Kind, NodeGroup, RunId, SessionId};
use crate::jobtracker::leader::door::{Lane, Pass};
use crate::jobtracker::session::{ClientOutbox, FromClient, FromTracker, Hello, Outbox};
use crate::machine::command::{Forget, JobPlan, OfflineReason};
use crate::machine::{Applied, Command, LogEntry, Reply};

/// The result of a caller's command.
#[derive(Debug)]
pub enum Outcome {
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
        lane: Lane,
        command: Command,
        pass: Pass,
        reply: oneshot::Sender<Outcome>,
    },
    Hello {
        hello: Hello,
        outbox: Outbox,
        stream: u64,
    },
    From {
        stream: u64,
        what: FromTracker,
        pass: Pass,
    },
    Detached {
        stream: u64,
    },
    Planned(Vec<JobPlan>),
    /// The result of the search for old runs.
    Found(Option<Forget>),
    /// A JobClient starts listening for feedback.
    Listen {
        listening: Listening,
        outbox: ClientOutbox,
        stream: u64,
    },
    FromClient {
        stream: u64,
        what: FromClient,
        pass: Pass,
        /// Signalled when the message is committed, and dropped if that is uncertain.
        done: Option<oneshot::Sender<()>>,
    },
    /// A JobClient's stream ended.
    Unlisten {
        stream: u64,
    },
    /// Requests the list of listening JobClients.
    Listeners(oneshot::Sender<Vec<Listening>>),
}

/// The source of a command, which determines how its result is handled.
#[derive(Debug)]
pub(super) enum Origin {
    Caller {
        reply: oneshot::Sender<Outcome>,
        _pass: Pass,
    },
    Hello(Box<Attaching>),
    Completed {
        session: SessionId,
        executions: Vec<ExecutionId>,
        _pass: Pass,
    },
    BizLogs {
        session: SessionId,
        up_to: Vec<(ExecutionId, u64)>,
        _pass: Pass,
    },
    Samples {
        session: SessionId,
        up_to: u64,
        _pass: Pass,
    },
    Dispatch {
        session: SessionId,
        asked: u32,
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
        _pass: Option<Pass>,
    },
    Own,
}

impl Origin {
    /// Returns when the command was admitted, or `None` if it has no admission permit.
    pub(super) fn came(&self) -> Option<Instant> {
        match self {
            Origin::Caller { _pass: pass, .. }
            | Origin::Completed { _pass: pass, .. }
            | Origin::BizLogs { _pass: pass, .. }
            | Origin::Samples { _pass: pass, .. } => Some(pass.since()),
            Origin::Feedback { _pass: pass, .. } => pass.as_ref().map(Pass::since),
            Origin::Hello(_)
            | Origin::Dispatch { .. }
            | Origin::Offline { .. }
            | Origin::Plan
            | Origin::Search
            | Origin::Tick
            | Origin::Own => None,
        }
    }
}

/// A session whose `TrackerOnline` command is in flight.
#[derive(Debug)]
pub(super) struct Attaching {
    pub(super) hello: Hello,
    pub(super) outbox: Outbox,
    pub(super) stream: u64,
}

/// An entry to propose, with its bookkeeping.
pub(in crate::jobtracker::leader) type Closed = (LogEntry, Proposed);

/// The bookkeeping for an entry that is in flight.
#[derive(Debug)]
pub(in crate::jobtracker::leader) struct Proposed {
    pub(super) origins: Vec<Origin>,
    /// When the entry's earliest command was admitted.
    pub(in crate::jobtracker::leader) came: Instant,
    /// The runs that the entry will make ready, so that later entries take them into account.
    pub(super) expected: Vec<(NodeGroup, Kind, usize)>,
}

impl Proposed {
    /// Reports the results to the callers after the term has ended. Sessions need none, because they have
    /// moved to the next leader.
    pub(in crate::jobtracker::leader) fn conclude(self, result: Result<Applied, Outcome>) {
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
            | Origin::Own => None,
        });
        let (index, replies, unknown) = match result {
            Ok(applied) => (applied.index, applied.replies, Outcome::Unknown),
            Err(outcome) => (0, Vec::new(), outcome),
        };
        let definite = matches!(unknown, Outcome::NotApplied);
        let mut replies = replies.into_iter();
        for caller in callers {
            let outcome = match replies.next() {
                Some(reply) => Outcome::Applied { index, reply },
                None if definite => Outcome::NotApplied,
                None => Outcome::Unknown,
            };
            // The caller may have gone away.
            let _ = caller.map(|caller| caller.send(outcome));
        }
    }
}
