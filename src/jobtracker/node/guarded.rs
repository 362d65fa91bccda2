//! Enforces the current caller's scope on every command that is proposed on its behalf.

use std::time::Duration;

use raftsman_state_machine::schema::command::Guarded;
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::level;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{Command, Reply, StateMachine};

use super::JobTracker;
use super::commands::{CommandError, Committed};
use super::deduplication::Proposal;
use crate::CallerContext;

impl JobTracker {
    /// Proposes a command unless it exceeds the caller's scope. A denial is returned as a reply, like any
    /// other rejection.
    pub(super) async fn route_guarded(
        &self,
        proposal: Proposal,
        timeout: Duration,
    ) -> Result<Committed, CommandError> {
        let Some(CallerContext { guard: Some(guard), from, .. }) = CallerContext::current() else {
            return self.route(proposal, timeout).await;
        };
        let committed = match self.guarded(&guard, proposal.command, timeout).await? {
            Ok(command) => self.route(Proposal { command, ..proposal }, timeout).await?,
            Err(rejection) => Committed {
                index: self.with_state(StateMachine::applied_index),
                term: self.leadership().borrow().term,
                reply: Reply::Rejected(rejection),
                replayed: false,
            },
        };
        if let Reply::Rejected(rejection @ (Rejection::OutOfScope(_) | Rejection::NoJobInScope(_))) =
            &committed.reply
        {
            self.rejections().note(from, "permission", rejection);
        }
        Ok(committed)
    }

    /// Returns the command to propose, or the rejection if the caller's scope does not allow it.
    async fn guarded(
        &self,
        guard: &Guard,
        command: Command,
        timeout: Duration,
    ) -> Result<Result<Command, Rejection>, CommandError> {
        if let Some(rejection) = guard.check_request(&command) {
            return Ok(Err(rejection));
        }
        if !guard.depends_on_state(&command) {
            return Ok(Ok(command));
        }
        let wrap = |command| Command::Guarded(Guarded { guard: guard.clone(), inner: Box::new(command) });
        if self.with_state(StateMachine::feature_level) >= level::COMPOSITION {
            return Ok(Ok(wrap(command)));
        }
        // Until the upgrade is finished, older nodes omit some checks or cannot read a guard at all. Those checks then
        // precede the command by a round trip.
        if self.linearize(timeout).await.is_err() {
            return Err(if self.raft().is_removed() {
                CommandError::Removed
            } else {
                CommandError::NoLeader
            });
        }
        let can_wrap = self.with_state(StateMachine::feature_level) >= level::EXTENSIONS;
        let rejection = self.read(|machine| match can_wrap {
            true => guard.check_before_upgrade(machine.tables(), &command),
            false => guard.check_state(machine.tables(), &command),
        });
        let rejection = rejection.map_err(|error| CommandError::Unknown(error.to_string()))?;
        let command = if can_wrap { wrap(command) } else { command };
        Ok(rejection.map_or(Ok(command), Err))
    }
}
