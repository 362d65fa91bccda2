//! In whose name something is done. It goes with the task that does it, from the layer in front of all edges to the command, so
//! that no handler on the way can forget or change it.
//!
//! What a JobTracker does by itself is done in nobody's name. Not here: how one finds out who calls (`rpc::access`).

use std::net::IpAddr;
use std::time::Duration;

use super::JobTracker;
use crate::domain::{Actor, Who};
use crate::machine::audit::{Note, NoteOf};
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

    fn actor(self) -> Actor {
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
