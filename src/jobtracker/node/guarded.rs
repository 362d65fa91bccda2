//! Enforces the current caller's scope on every command that is proposed on its behalf.

use std::time::Duration;

use super::JobTracker;
use super::commands::{CommandError, Committed};
use super::once::Proposal;
use crate::jobtracker::Asking;
use crate::machine::command::Guarded;
use crate::machine::guard::Guard;
use crate::machine::reply::Refusal;
use crate::machine::{Command, Machine, Reply, level};

impl JobTracker {
    /// Proposes a command unless it exceeds the caller's scope. A denial is returned as a reply, like any
    /// other rejection.
    pub(super) async fn carry_guarded(
        &self,
        proposal: Proposal,
        within: Duration,
    ) -> Result<Committed, CommandError> {
        let Some(Asking { guard: Some(guard), from, .. }) = Asking::now() else {
            return self.carry(proposal, within).await;
        };
        let committed = match self.guarded(&guard, proposal.command, within).await? {
            Ok(command) => self.carry(Proposal { command, ..proposal }, within).await?,
            Err(refusal) => Committed {
                index: self.look(Machine::applied_index),
                term: self.leadership().borrow().term,
                reply: Reply::Refused(refusal),
                replayed: false,
            },
        };
        if let Reply::Refused(refusal @ (Refusal::OutOfScope(_) | Refusal::NoJobInScope(_))) =
            &committed.reply
        {
            self.refusals().note(from, "permission", refusal);
        }
        Ok(committed)
    }

    /// Returns the command to propose, or the rejection if the caller's scope does not allow it.
    async fn guarded(
        &self,
        guard: &Guard,
        command: Command,
        within: Duration,
    ) -> Result<Result<Command, Refusal>, CommandError> {
        if let Some(refusal) = guard.check_request(&command) {
            return Ok(Err(refusal));
        }
        if !guard.depends_on_state(&command) {
            return Ok(Ok(command));
        }
        if self.look(Machine::feature_level) >= level::EXTENSIONS {
            return Ok(Ok(Command::Guarded(Guarded { guard: guard.clone(), act: Box::new(command) })));
        }
        // Until the upgrade is finished, older nodes cannot read a guard. The check then precedes the command by a round trip.
        if self.linearize(within).await.is_err() {
            return Err(if self.raft().is_removed() {
                CommandError::Removed
            } else {
                CommandError::NoLeader
            });
        }
        let refusal = self.read(|machine| guard.check_state(machine.tables(), &command));
        let refusal = refusal.map_err(|error| CommandError::Unknown(error.to_string()))?;
        Ok(refusal.map_or(Ok(command), Err))
    }
}
