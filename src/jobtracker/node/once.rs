//! The one place where a command meets the id of its request and who wants it, whether it was asked for here or forwarded.
//!
//! Commands on jobs carry their key, and the machine remembers their answers in the log. The others are carried by
//! [`Command::Once`], which does the same; before the feature level that brings it the leader remembers their answers, in memory: a
//! new leader does not know them. An act that the audit has is carried by [`Command::By`]. Not here: how an id
//! comes to be (`rpc`), and how it travels (`raft::forward`).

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

/// The leader's loop answers everything that it takes, or ends.
const UNTIL_ANSWERED: Duration = Duration::MAX;

/// What a leader answered, or why it did not.
pub(super) type Answer = Result<Committed, CommandError>;

/// A command on its way to the leader's loop, and how its request is known if the command does not carry that.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) lane: Lane,
    pub(super) request: RequestKey,
    /// Who wants it, if the audit asks for that.
    pub(super) actor: Option<Actor>,
    pub(super) command: Command,
}

impl Proposal {
    /// In the name of whoever this task works for.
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
            Ok(Answered::Lost) => Err(CommandError::Unknown("it ended without an answer".into())),
            Err(_) => Err(CommandError::Unknown("it was not committed in time".into())),
        }
    }
}

/// An unknown outcome stays one: who asks again must not have it done a second time.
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
