//! In whose name something is done. It goes with the task that does it, from the layer in front of all edges to the command, so
//! that no handler on the way can forget or change it.
//!
//! What a JobTracker does by itself is done in nobody's name. Not here: how one finds out who calls (`rpc::access`).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::JobTracker;
use crate::domain::{Actor, Scope, Who};
use crate::machine::audit::{Note, NoteOf};
use crate::machine::guard::Guard;
use crate::machine::{Command, Machine, level};

/// How long an act that is done waits for its place in the audit.
const NOTED_WITHIN: Duration = Duration::from_secs(5);

tokio::task_local! {
    static ASKING: Asking;
}

/// Whoever asked for what this task does.
#[derive(Clone, Debug)]
pub struct Asking {
    pub who: Who,
    pub from: Option<IpAddr>,
    /// Another JobTracker passes his call on.
    pub is_relayed: bool,
    /// The jobs that the caller may touch; `None` for all.
    pub guard: Option<Arc<Guard>>,
    /// Cancelled when the caller's token is revoked or expires.
    pub token_ended: Option<CancellationToken>,
}

impl Asking {
    /// Does something in his name.
    pub async fn during<Done: Future>(self, done: Done) -> Done::Output {
        ASKING.scope(self, done).await
    }

    /// Who asked for what this task does.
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

/// The same act for another task, in the same name.
pub fn in_the_same_name<Act: Future>(act: Act) -> impl Future<Output = Act::Output> {
    let asking = Asking::now();
    async move {
        match asking {
            Some(asking) => asking.during(act).await,
            None => act.await,
        }
    }
}

/// Who wants this command, if the audit asks for that.
pub(super) fn actor_of(command: &Command) -> Option<Actor> {
    if command.is_auditable() { Asking::now().map(Asking::actor) } else { None }
}

impl JobTracker {
    /// Writes into the audit what was just done outside of the tables; `node` is empty for all of them.
    pub async fn note(&self, what: NoteOf, node: impl Into<String>, detail: impl Into<String>) {
        if Asking::now().is_none() || self.look(Machine::feature_level) < level::AUDIT {
            return;
        }
        let note = Command::Note(Note { what, node: node.into(), detail: detail.into() });
        if let Err(error) = self.command(note.lane(), note, NOTED_WITHIN).await {
            tracing::error!(what = what.words(), %error, "the audit misses an act");
        }
    }
}
