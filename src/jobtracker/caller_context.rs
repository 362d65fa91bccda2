//! Carries the caller's identity in a task-local variable, from the middleware in front of all APIs to the
//! command. No handler in between can drop or change it.
//!
//! Work that a JobTracker starts by itself has no caller. `api::auth::middleware` determines who the caller is.

use std::net::IpAddr;
use std::sync::Arc;

use raftsman_domain::{Actor, Principal, Scope, TokenId};
use raftsman_raft::Submitter;
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::reply::Rejection;
use raftsman_state_machine::{Command, Envelope};
use tokio_util::sync::CancellationToken;

tokio::task_local! {
    static CALLER_CONTEXT: CallerContext;
}

/// The caller on whose behalf the current task runs.
#[derive(Clone, Debug)]
pub struct CallerContext {
    pub who: Principal,
    pub from: Option<IpAddr>,
    /// Whether another JobTracker forwarded the request.
    pub is_forwarded: bool,
    /// The jobs that the caller may touch; `None` for all.
    pub guard: Option<Arc<Guard>>,
    /// Cancelled when the caller's token is revoked or expires.
    pub token_ended: Option<CancellationToken>,
    /// The running execution that the request claims to come from.
    pub submitter: Option<Arc<Submitter>>,
}

impl CallerContext {
    /// Runs a future on behalf of this caller.
    pub async fn run<F: Future>(self, future: F) -> F::Output {
        CALLER_CONTEXT.scope(self, future).await
    }

    /// Returns the caller of the current task, if it has one.
    pub fn current() -> Option<CallerContext> {
        CALLER_CONTEXT.try_with(CallerContext::clone).ok()
    }

    /// The scope of the current caller. Work that a JobTracker does by itself has no limits.
    pub fn scope() -> Scope {
        let scope =
            CALLER_CONTEXT.try_with(|context| context.guard.as_ref().map(|guard| guard.scope.clone()));
        scope.ok().flatten().unwrap_or_default()
    }

    /// A token for state that outlives the current call: it is also cancelled when the caller's access ends.
    pub fn cancelled_with_access() -> CancellationToken {
        let child = CALLER_CONTEXT
            .try_with(|context| context.token_ended.as_ref().map(CancellationToken::child_token));
        child.ok().flatten().unwrap_or_default()
    }

    /// The caller as the audit log records it.
    pub fn actor(self) -> Actor {
        let from = self.from.map(|from| from.to_canonical().to_string());
        Actor { who: self.who, from: from.unwrap_or_default() }
    }
}

/// Wraps a future so that it retains the current caller when it runs in another task.
pub fn with_current_caller<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let context = CallerContext::current();
    async move {
        match context {
            Some(context) => context.run(future).await,
            None => future.await,
        }
    }
}

/// Adds the current caller and its scope to an envelope. Proposals and dry runs both use it, so they meet the same checks.
///
/// # Errors
/// Fails if the command itself names something outside the caller's scope.
pub fn on_behalf_of_caller(mut envelope: Envelope) -> Result<Envelope, Rejection> {
    let Some(caller) = CallerContext::current() else { return Ok(envelope) };
    if let Some(guard) = &caller.guard {
        if let Some(rejection) = guard.check_request(&envelope.command) {
            return Err(rejection);
        }
        if guard.depends_on_state(&envelope.command) {
            envelope = envelope.with_guard(Arc::clone(guard));
        }
    }
    // Formatting the address would slow down the submits, which are not audited.
    Ok(if envelope.command.is_auditable() { envelope.with_actor(caller.actor()) } else { envelope })
}

pub(super) fn current_submitter() -> Option<Arc<Submitter>> {
    CALLER_CONTEXT.try_with(|context| context.submitter.clone()).ok().flatten()
}

/// Returns the token that must still be valid when the leader receives `command`. The audit record of a finished operation needs
/// none, and neither does the command that starts a login session.
pub(super) fn token_of(command: &Command) -> Option<TokenId> {
    let token = CALLER_CONTEXT.try_with(|context| match &context.who {
        Principal::Token { id, .. } => context.token_ended.is_some().then(|| id.clone()),
        Principal::Anybody | Principal::Owner => None,
    });
    token.ok().flatten().filter(|_| !matches!(command, Command::Note(_)))
}
