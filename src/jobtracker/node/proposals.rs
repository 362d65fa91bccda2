//! Proposes a command on behalf of the current caller, whose identity and scope go into its envelope.

use std::time::Duration;

use raftsman_raft::ForwardedCaller;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{Envelope, Reply, StateMachine};

use super::JobTracker;
use super::commands::{CommandError, Committed};
use crate::caller_context::{CallerContext, current_submitter, on_behalf_of_caller, token_of};
use crate::leader::{AdmissionQueue, LeaderHandle};

/// A command for the leader's loop.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub(super) queue: AdmissionQueue,
    /// What admission control knows about the sender.
    pub(super) caller: ForwardedCaller,
    pub(super) envelope: Envelope,
}

impl Proposal {
    fn of_current_caller(queue: AdmissionQueue, envelope: Envelope) -> Result<Proposal, Rejection> {
        let caller = ForwardedCaller { token: token_of(&envelope.command), submitter: current_submitter() };
        Ok(Proposal { queue, caller, envelope: on_behalf_of_caller(envelope)? })
    }
}

impl JobTracker {
    /// Proposes a command locally, or forwards it to the leader. If no leader accepts it, it is retried until
    /// the deadline, so a change of leader only causes a delay. A denial by the caller's scope is a reply, like any other rejection.
    ///
    /// # Errors
    /// [`CommandError::Unknown`] means that the command may have been applied. After any other error, it was
    /// not.
    pub async fn command(
        &self,
        queue: AdmissionQueue,
        command: impl Into<Envelope>,
        timeout: Duration,
    ) -> Result<Committed, CommandError> {
        let committed = match Proposal::of_current_caller(queue, command.into()) {
            Ok(proposal) => self.route(proposal, timeout).await?,
            Err(rejection) => self.denied(rejection),
        };
        if let Reply::Rejected(rejection @ (Rejection::OutOfScope(_) | Rejection::NoJobInScope(_))) =
            &committed.reply
        {
            self.rejections().note(
                CallerContext::current().and_then(|caller| caller.from),
                "permission",
                rejection,
            );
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
        envelope: Envelope,
        timeout: Duration,
    ) -> Result<Committed, CommandError> {
        match Proposal::of_current_caller(envelope.command.admission_queue(), envelope) {
            Ok(proposal) => self.propose(leader, proposal, timeout).await,
            Err(rejection) => Ok(self.denied(rejection)),
        }
    }

    fn denied(&self, rejection: Rejection) -> Committed {
        let (index, term) = (self.with_state(StateMachine::applied_index), self.leadership().borrow().term);
        Committed::of(index, term, Reply::Rejected(rejection))
    }
}
