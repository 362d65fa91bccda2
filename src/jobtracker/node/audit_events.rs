//! Writes audit records for operations that take effect outside the replicated tables.

use std::time::Duration;

use raftsman_state_machine::Command;
use raftsman_state_machine::schema::audit::{Note, NoteKind};

use super::JobTracker;
use crate::CallerContext;

/// How long a completed operation waits for its audit record to commit.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(5);

impl JobTracker {
    /// Writes an audit record for an operation that did not change the replicated tables. An empty `node`
    /// means all nodes.
    pub async fn record_audit_event(
        &self,
        event: NoteKind,
        node: impl Into<String>,
        detail: impl Into<String>,
    ) {
        if CallerContext::current().is_none() {
            return;
        }
        let note = Command::Note(Note { kind: event, node: node.into(), detail: detail.into() });
        if let Err(error) = self.command(note.admission_queue(), note, AUDIT_TIMEOUT).await {
            raftsman_log::error!(what = event.action_name(), %error, "failed to write an audit record");
        }
    }
}
