//! Attaches the request id and the caller's identity to a command. Local and forwarded commands both pass
//! through here.
//!
//! Commands on jobs contain their own request key, and the state machine stores their replies. Other commands
//! are wrapped in [`Command::Deduplicated`], which does the same. Below the feature level that introduced it, the
//! leader caches their results in memory instead, so a new leader does not know them. Audited commands are
//! wrapped in [`Command::Audited`]. Request ids are created in `api` and forwarded by `raft::forward`.

use std::sync::Arc;
use std::time::Duration;

use raftsman_domain::{Actor, TokenId};
use raftsman_raft::Submitter;
use raftsman_state_machine::schema::command::{Audited, Deduplicated, RequestKey};
use raftsman_state_machine::schema::level;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{Command, Reply, StateMachine};

use super::super::caller_context::{actor_of, current_submitter, token_of};
use super::JobTracker;
use super::commands::{CommandError, Committed};
use super::response_cache::{CachedResponse, ResponseCacheKey};
use crate::leader::{AdmissionQueue, LeaderHandle};

/// No timeout is needed: the leader's loop either replies to every command that it accepts, or ends.
const NO_TIMEOUT: Duration = Duration::MAX;

/// The leader's reply to a command, or the reason why there is none.
pub(super) type ProposalResult = Result<Committed, CommandError>;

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
    ) -> ProposalResult {
        let Proposal { queue, request, actor, origin, command } = proposal;
        let actor = actor.filter(|_| self.with_state(StateMachine::feature_level) >= level::AUDIT);
        let audited = |operation: Command| match actor {
            Some(actor) => Command::Audited(Audited { actor, inner: Box::new(operation) }),
            None => operation,
        };
        let RequestKey::Id { id, fingerprint } = request else {
            return self.propose(leader, queue, origin, audited(command), timeout).await;
        };
        if command.is_deduplicated_by_wrapper()
            && self.with_state(StateMachine::feature_level) >= level::DEDUP
        {
            let deduplicated =
                Command::Deduplicated(Deduplicated { id, fingerprint, inner: Box::new(command) });
            return self.propose(leader, queue, origin, audited(deduplicated), timeout).await;
        }
        let window = self.with_state(|machine| machine.tables().meta().limits.request_window).into();
        let (tracker, to) = (self.clone(), leader.clone());
        let operation = async move { tracker.propose(&to, queue, origin, command, NO_TIMEOUT).await };
        let result = self.shared.command_results.run_once(
            ResponseCacheKey { id, fingerprint, window },
            operation,
            was_not_done,
        );
        match tokio::time::timeout(timeout, result).await {
            Ok(CachedResponse::Fresh(result)) => result,
            Ok(CachedResponse::Replayed(result)) => result.map(|first| Committed { replayed: true, ..first }),
            Ok(CachedResponse::Mismatch) => {
                let (index, reply) = (
                    self.with_state(StateMachine::applied_index),
                    Reply::Rejected(Rejection::RequestMismatch),
                );
                Ok(Committed { index, term: leader.term, reply, replayed: false })
            }
            Ok(CachedResponse::Lost) => {
                Err(CommandError::Unknown("the command ended without a result".into()))
            }
            Err(_) => Err(CommandError::Unknown("the command was not committed in time".into())),
        }
    }
}

/// Returns whether the command definitely had no effect. An unknown outcome stays cached, so that a retry
/// cannot run the command twice.
fn was_not_done(result: &ProposalResult) -> bool {
    match result {
        Ok(_) | Err(CommandError::Unknown(_)) => false,
        Err(
            CommandError::Busy { .. }
            | CommandError::DiskLow { .. }
            | CommandError::NoLeader
            | CommandError::NotInitialized
            | CommandError::Removed
            | CommandError::TokenEnded,
        ) => true,
    }
}
