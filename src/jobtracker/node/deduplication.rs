//! Attaches the request id and the caller's identity to a command. Local and forwarded commands both pass
//! through here.
//!
//! Commands on jobs contain their own request key, and the state machine stores their replies. Other commands
//! are wrapped in [`Command::Deduplicated`], which does the same. Audited commands are wrapped in
//! [`Command::Audited`]. Request ids are created in `api` and forwarded by `raft::forward`.

use std::sync::Arc;
use std::time::Duration;

use raftsman_domain::{Actor, TokenId};
use raftsman_raft::Submitter;
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{Audited, Deduplicated, RequestKey};

use super::super::caller_context::{actor_of, current_submitter, token_of};
use super::JobTracker;
use super::commands::{CommandError, Committed};
use crate::leader::{AdmissionQueue, LeaderHandle};

/// A command for the leader's loop, with the request key if the command does not contain one.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) queue: AdmissionQueue,
    pub(super) request: RequestKey,
    /// The caller, if the command is audited.
    pub(super) actor: Option<Actor>,
    pub(super) origin: Origin,
    pub(super) command: Command,
}

/// What admission control knows about the sender of a command.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    pub(super) token: Option<TokenId>,
    pub(super) submitter: Option<Arc<Submitter>>,
}

impl Proposal {
    /// Creates a proposal on behalf of the current task's caller.
    pub(super) fn of(queue: AdmissionQueue, request: RequestKey, command: Command) -> Proposal {
        let origin = Origin { token: token_of(&command), submitter: current_submitter() };
        Proposal { queue, request, actor: actor_of(&command), origin, command }
    }
}

impl JobTracker {
    pub(super) async fn propose_deduplicated(
        &self,
        leader: &LeaderHandle,
        proposal: Proposal,
        timeout: Duration,
    ) -> Result<Committed, CommandError> {
        let Proposal { queue, request, actor, origin, mut command } = proposal;
        if let RequestKey::Id { id, fingerprint } = request
            && command.is_deduplicated_by_wrapper()
        {
            command = Command::Deduplicated(Deduplicated { id, fingerprint, inner: Box::new(command) });
        }
        if let Some(actor) = actor {
            command = Command::Audited(Audited { actor, inner: Box::new(command) });
        }
        self.propose(leader, queue, origin, command, timeout).await
    }
}
