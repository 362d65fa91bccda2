//! Writes the audit record of the restore or recovery that creates a cluster.

use raftsman_domain::{Actor, Principal, Timestamp};

use crate::StateMachine;
use crate::schema::audit::{AuditEvent, AuditRow, Note};
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;

impl StateMachine {
    /// Records how this cluster was created.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn record_origin(&mut self, at: Timestamp, note: Note) -> Result<(), BaseError> {
        self.apply_unlogged(at, |change| {
            let row = AuditRow {
                at: change.now(),
                actor: Actor { who: Principal::Owner, from: String::new() },
                event: AuditEvent::Note(note),
                signed_by: String::new(),
                reason: String::new(),
            };
            let number = change.audit().next;
            change.audit().next += 1;
            change.put_new(Key::Audit(number), Row::Audit(Box::new(row)));
            Ok(())
        })
    }
}
