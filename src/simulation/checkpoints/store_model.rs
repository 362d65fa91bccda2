//! A model of the checkpoints and signals that one run shares with the manual retries that continue it.
//!
//! It learns from acknowledged commands. A signal or a trigger can end a wait without a reply that shows it, so the
//! model checks each such end when it first sees it.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::Timestamp;
use raftsman_state_machine::schema::checkpoint::{
    CheckpointKind, CheckpointOperation, CheckpointRow, SignalRow, WaitState,
};

use crate::coverage::{EventCounts, RareEvent};
use crate::history::CheckFailure;

#[derive(Clone, Debug, Default)]
pub(super) struct StoreModel {
    pub(super) checkpoints: BTreeMap<String, CheckpointRow>,
    /// The acknowledged signals that no checkpoint is known to have received, oldest first.
    pub(super) inbox: Vec<SignalRow>,
}

/// The rows of a store, as read from the tables.
#[derive(Clone, Debug, Default)]
pub(super) struct StoreContents {
    pub(super) checkpoints: Vec<Arc<CheckpointRow>>,
    pub(super) inbox: Vec<Arc<SignalRow>>,
}

impl StoreModel {
    /// Checks the checkpoint that a write returned.
    pub(super) fn written(
        &mut self,
        operation: &CheckpointOperation,
        row: &CheckpointRow,
        counts: &mut EventCounts,
    ) -> Result<(), CheckFailure> {
        let old = self.checkpoints.get(&row.name).map(|old| &old.kind);
        let (kind, value) = match (operation, old) {
            (CheckpointOperation::Result(value), None) => (CheckpointKind::Result, value),
            (
                CheckpointOperation::Cursor { sequence, .. },
                Some(CheckpointKind::Cursor { sequence: stored }),
            ) if sequence <= stored => {
                counts.add(RareEvent::DelayedSaves, u64::from(sequence < stored));
                return self.observe(row, counts);
            }
            (CheckpointOperation::Cursor { value, sequence }, _) => {
                (CheckpointKind::Cursor { sequence: *sequence }, value)
            }
            (_, None) => return self.advance_wait(row, counts),
            (_, Some(_)) => return self.observe(row, counts),
        };
        self.checkpoints
            .insert(row.name.clone(), CheckpointRow { kind, value: value.clone(), ..row.clone() });
        self.observe(row, counts)
    }

    /// Checks that the tables hold exactly the acknowledged checkpoints and the unread signals.
    pub(super) fn compare(
        &mut self,
        stored: &StoreContents,
        counts: &mut EventCounts,
    ) -> Result<(), CheckFailure> {
        if let Some(name) =
            self.checkpoints.keys().find(|name| stored.checkpoints.iter().all(|row| row.name != **name))
        {
            return Err(format!("the acknowledged checkpoint {name:?} was lost"));
        }
        for row in &stored.checkpoints {
            // A wait that a retry has inherited stays pending until the job repeats its call, even if a signal is there.
            if self.checkpoints.get(&row.name) != Some(row) {
                self.observe(row, counts)?;
            }
        }
        if !stored.inbox.iter().map(Arc::as_ref).eq(&self.inbox) {
            return Err(format!("the unread signals are {:?} instead of {:?}", stored.inbox, self.inbox));
        }
        Ok(())
    }

    /// Returns the name of the signal that a pending wait still lacks.
    pub(super) fn awaited_signal(&self) -> Option<&String> {
        self.checkpoints.values().find_map(|row| match &row.kind {
            CheckpointKind::Wait { signal: Some(name), deadline, state: WaitState::Pending } => {
                self.oldest_signal(name, *deadline).is_none().then_some(name)
            }
            _ => None,
        })
    }

    /// Checks that a known checkpoint is unchanged, except that a pending wait may have ended.
    fn observe(&mut self, row: &CheckpointRow, counts: &mut EventCounts) -> Result<(), CheckFailure> {
        let Some(old) = self.checkpoints.get(&row.name) else {
            return Err(format!("checkpoint {:?} exists but was never written", row.name));
        };
        if let CheckpointKind::Wait { signal, deadline, .. } = row.kind.clone()
            && old.kind == (CheckpointKind::Wait { signal, deadline, state: WaitState::Pending })
        {
            return self.advance_wait(row, counts);
        }
        if (&old.kind, &old.value) != (&row.kind, &row.value) {
            return Err(format!("an acknowledged checkpoint changed from {old:?} to {row:?}"));
        }
        Ok(())
    }

    /// Checks that a new or pending wait has received the oldest signal that met its deadline, if there is one.
    fn advance_wait(&mut self, row: &CheckpointRow, counts: &mut EventCounts) -> Result<(), CheckFailure> {
        if let CheckpointKind::Wait { signal: Some(name), deadline, state } = &row.kind {
            let expected =
                self.oldest_signal(name, *deadline).map(|position| self.inbox.remove(position).payload);
            let received = (*state == WaitState::Done).then(|| row.value.clone());
            if received != expected {
                return Err(format!(
                    "checkpoint {:?} received {received:?}, but the next signal is {expected:?}",
                    row.name
                ));
            }
            match state {
                WaitState::TimedOut if row.updated < *deadline => {
                    return Err(format!("checkpoint {:?} timed out before its deadline", row.name));
                }
                WaitState::TimedOut => counts.count_event(RareEvent::SignalTimeouts),
                WaitState::Done if self.checkpoints.contains_key(&row.name) => {
                    counts.count_event(RareEvent::AwaitedSignals)
                }
                WaitState::Done => counts.count_event(RareEvent::EarlySignals),
                WaitState::Pending => {}
            }
        }
        self.checkpoints.insert(row.name.clone(), row.clone());
        Ok(())
    }

    fn oldest_signal(&self, name: &str, deadline: Timestamp) -> Option<usize> {
        self.inbox.iter().position(|signal| signal.name == name && signal.at <= deadline)
    }
}
