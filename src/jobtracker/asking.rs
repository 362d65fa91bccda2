//! Carries the caller's identity in a task-local variable, from the middleware in front of all APIs to the
//! command. No handler in between can drop or change it.
//!
//! Work that a JobTracker starts by itself has no caller. `rpc::access` determines who the caller is.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::JobTracker;
use crate::domain::{Actor, Scope, Who};
use crate::machine::audit::{Note, NoteOf};
use crate::machine::guard::Guard;
use crate::machine::{Command, Machine, level};

/// How long a completed operation waits for its audit record to commit.
const NOTED_WITHIN: Duration = Duration::from_secs(5);

tokio::task_local! {
    static ASKING: Asking;
}

/// The caller on whose behalf the current task runs.
#[derive(Clone, Debug)]
pub struct Asking {
    pub who: Who,
    pub from: Option<IpAddr>,
    /// Whether another JobTracker forwarded the request.
    pub is_relayed: bool,
    /// The jobs that the caller may touch; `None` for all.
    pub guard: Option<Arc<Guard>>,
    /// Cancelled when the caller's token is revoked or expires.
    pub token_ended: Option<CancellationToken>,
}

impl Asking {
    /// Runs a future on behalf of this caller.
    pub async fn during<Done: Future>(self, done: Done) -> Done::Output {
        ASKING.scope(self, done).await
    }

    /// Returns the caller of the current task, if it has one.
    pub fn now() -> Option<Asking> {
        ASKING.try_with(Asking::clone).ok()
    }

    /// The scope of the current caller. Work that a JobTracker does by itself has no limits.
    pub fn scope() -> Scope {
        let scope = ASKING.try_with(|asking| asking.guard.as_ref().map(|guard| guard.scope.clone()));
        scope.ok().flatten().unwrap_or_default()
    }

    /// A token for state that outlives the current call: it is also cancelled when the caller's access ends.
    pub fn cancelled_with_access() -> CancellationToken {
        let child = ASKING.try_with(|asking| asking.token_ended.as_ref().map(CancellationToken::child_token));
        child.ok().flatten().unwrap_or_default()
    }

    /// The caller as the audit log records it.
    pub fn actor(self) -> Actor {
        let from = self.from.map(|from| from.to_canonical().to_string());
        Actor { who: self.who, from: from.unwrap_or_default() }
    }
}

/// Wraps a future so that it retains the current caller when it runs in another task.
pub fn in_the_same_name<Act: Future>(act: Act) -> impl Future<Output = Act::Output> {
    let asking = Asking::now();
    async move {
        match asking {
            Some(asking) => asking.during(act).await,
            None => act.await,
        }
    }
}

/// Returns the caller to record for `command`, if the command is audited.
pub(super) fn actor_of(command: &Command) -> Option<Actor> {
    if command.is_auditable() { Asking::now().map(Asking::actor) } else { None }
}

impl JobTracker {
    /// Writes an audit record for an operation that did not change the replicated tables. An empty `node`
    /// means all nodes.
    pub async fn note(&self, what: NoteOf, node: impl Into<String>, detail: impl Into<String>) {
        if Asking::now().is_none() || self.look(Machine::feature_level) < level::AUDIT {
            return;
        }
        let note = Command::Note(Note { what, node: node.into(), detail: detail.into() });
        if let Err(error) = self.command(note.lane(), note, NOTED_WITHIN).await {
            tracing::error!(what = what.words(), %error, "failed to write an audit record");
        }
    }
}
