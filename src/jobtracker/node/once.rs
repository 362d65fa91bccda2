//! Attaches the request id and the caller's identity to a command. Local and forwarded commands both pass
//! through here.
//!
//! Commands on jobs contain their own request key, and the state machine stores their replies. Other commands
//! are wrapped in [`Command::Once`], which does the same. Below the feature level that introduced it, the
//! leader caches their results in memory instead, so a new leader does not know them. Audited commands are
//! wrapped in [`Command::By`]. Request ids are created in `rpc` and forwarded by `raft::forward`.

use std::time::Duration;

use super::super::asking::actor_of;
use super::JobTracker;
use super::answers::{Answered, Named};
use super::commands::{CommandError, Committed};
use crate::domain::Actor;
use crate::jobtracker::leader::{Lane, LeaderHandle};
use crate::machine::command::{By, Once, RequestKey};
use crate::machine::reply::Refusal;
use crate::machine::{Command, Machine, Reply, level};

/// No timeout is needed: the leader's loop either replies to every command that it accepts, or ends.
const UNTIL_ANSWERED: Duration = Duration::MAX;

/// The leader's reply to a command, or the reason why there is none.
pub(super) type Answer = Result<Committed, CommandError>;

/// A command for the leader's loop, with the request key if the command does not contain one.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) lane: Lane,
    pub(super) request: RequestKey,
    /// The caller, if the command is audited.
    pub(super) actor: Option<Actor>,
    pub(super) command: Command,
}

impl Proposal {
    /// Creates a proposal on behalf of the current task's caller.
    pub(super) fn of(lane: Lane, request: RequestKey, command: Command) -> Proposal {
        Proposal { lane, request, actor: actor_of(&command), command }
    }
}

impl JobTracker {
    pub(super) async fn propose_once(
        &self,
        leader: &LeaderHandle,
        proposal: Proposal,
        within: Duration,
    ) -> Answer {
        let Proposal { lane, request, actor, command } = proposal;
        let actor = actor.filter(|_| self.look(Machine::feature_level) >= level::AUDIT);
        let by = |act: Command| match actor {
            Some(actor) => Command::By(By { actor, act: Box::new(act) }),
            None => act,
        };
        let RequestKey::Id { id, asks } = request else {
            return self.propose(leader, lane, by(command), within).await;
        };
        if command.takes_once() && self.look(Machine::feature_level) >= level::ONCE {
            let once = Command::Once(Once { id, asks, act: Box::new(command) });
            return self.propose(leader, lane, by(once), within).await;
        }
        let window = self.look(|machine| machine.tables().meta().limits.request_window).into();
        let (tracker, to) = (self.clone(), leader.clone());
        let act = async move { tracker.propose(&to, lane, command, UNTIL_ANSWERED).await };
        let answer = self.shared.answers.once(Named { id, asks, window }, act, was_not_done);
        match tokio::time::timeout(within, answer).await {
            Ok(Answered::Now(answer)) => answer,
            Ok(Answered::Again(answer)) => answer.map(|first| Committed { replayed: true, ..first }),
            Ok(Answered::Mismatch) => {
                let (index, reply) =
                    (self.look(Machine::applied_index), Reply::Refused(Refusal::RequestMismatch));
                Ok(Committed { index, term: leader.term, reply, replayed: false })
            }
            Ok(Answered::Lost) => Err(CommandError::Unknown("the command ended without a result".into())),
            Err(_) => Err(CommandError::Unknown("the command was not committed in time".into())),
        }
    }
}

/// Returns whether the command definitely had no effect. An unknown outcome stays cached, so that a retry
/// cannot run the command twice.
fn was_not_done(answer: &Answer) -> bool {
    match answer {
        Ok(_) | Err(CommandError::Unknown(_)) => false,
        Err(
            CommandError::Busy { .. }
            | CommandError::DiskLow
            | CommandError::NoLeader
            | CommandError::NotInitialized
            | CommandError::Removed,
        ) => true,
    }
}
