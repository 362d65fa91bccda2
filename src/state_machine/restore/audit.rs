//! Writes the audit record of the restore or recovery that creates a cluster.

use raftsman_domain::{Actor, Principal, Timestamp};

use crate::StateMachine;
use crate::schema::audit::{AuditEvent, AuditRow, Note, NoteKind};
use crate::schema::key::Key;
use crate::schema::level::{AUDIT, BACKUPS};
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;

impl StateMachine {
    /// Records how this cluster was created. Below feature level 12, older releases must be able to read the record, so it
    /// is stored as the addition of the first member.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn record_origin(&mut self, at: Timestamp, note: Note) -> Result<(), BaseError> {
        let kind = match self.feature_level() {
            ..AUDIT => return Ok(()),
            AUDIT..BACKUPS => NoteKind::NodeAdded,
            BACKUPS.. => note.kind,
        };
        self.apply_unlogged(at, |change| {
            let row = AuditRow {
                at: change.now(),
                actor: Actor { who: Principal::Owner, from: String::new() },
                event: AuditEvent::Note(Note { kind, ..note }),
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
