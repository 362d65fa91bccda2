//! Enforces the current caller's scope on every command that is proposed on its behalf.

use std::time::Duration;

use raftsman_state_machine::schema::command::{Guarded, RequestKey};
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{Command, Reply, StateMachine};

use super::JobTracker;
use super::commands::{CommandError, Committed};
use super::deduplication::Proposal;
use crate::CallerContext;
use crate::leader::LeaderHandle;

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
        let committed = match guarded(&guard, proposal.command) {
            Ok(command) => self.route(Proposal { command, ..proposal }, timeout).await?,
            Err(rejection) => self.denied(rejection),
        };
        if let Reply::Rejected(rejection @ (Rejection::OutOfScope(_) | Rejection::NoJobInScope(_))) =
            &committed.reply
        {
            self.rejections().note(from, "permission", rejection);
        }
        Ok(committed)
    }

    /// Like [`JobTracker::command`], but only in the term of `leader`. The command is never forwarded or retried, because it
    /// depends on something that was read in that term.
    ///
    /// # Errors
    /// [`CommandError::Unknown`] means that the command may have been applied. After any other error, it was not.
    pub async fn command_in_term(
        &self,
        leader: &LeaderHandle,
        command: Command,
        timeout: Duration,
    ) -> Result<Committed, CommandError> {
        let guard = CallerContext::current().and_then(|context| context.guard);
        let command = match guard {
            Some(guard) => guarded(&guard, command),
            None => Ok(command),
        };
        match command {
            Ok(command) => {
                let proposal = Proposal::of(command.admission_queue(), RequestKey::None, command);
                self.propose_deduplicated(leader, proposal, timeout).await
            }
            Err(rejection) => Ok(self.denied(rejection)),
        }
    }

    fn denied(&self, rejection: Rejection) -> Committed {
        let (index, term) = (self.with_state(StateMachine::applied_index), self.leadership().borrow().term);
        Committed::of(index, term, Reply::Rejected(rejection))
    }
}

/// Returns the command to propose, or the rejection if the caller's scope does not allow it.
fn guarded(guard: &Guard, command: Command) -> Result<Command, Rejection> {
    if let Some(rejection) = guard.check_request(&command) {
        return Err(rejection);
    }
    if !guard.depends_on_state(&command) {
        return Ok(command);
    }
    Ok(Command::Guarded(Guarded { guard: guard.clone(), inner: Box::new(command) }))
}
