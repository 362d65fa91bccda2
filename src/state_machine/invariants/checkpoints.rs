//! The invariants of checkpoints, waits and signals.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{AllRows, Violation};
use crate::schema::checkpoint::{CheckpointRow, SignalRow, StoreId, StoreRow, WaitState};
use crate::schema::key::Key;
use crate::schema::row::{ActiveState, Row};
use crate::schema::workflow::TreePart;

/// The rows of all stores.
#[derive(Default)]
pub(super) struct StoreRows {
    pub(super) counters: BTreeMap<StoreId, StoreRow>,
    checkpoints: BTreeMap<StoreId, Vec<Arc<CheckpointRow>>>,
    signals: BTreeMap<StoreId, Vec<Arc<SignalRow>>>,
    receivers: BTreeSet<Key>,
}

impl StoreRows {
    /// Adds a row. Returns the key if the row belongs to a different table.
    pub(super) fn add(&mut self, key: Key, row: Row) -> Option<Key> {
        let Key::Tree(tree, part) = key else { return Some(key) };
        match (part, row) {
            (TreePart::Store(node), Row::Store(row)) => {
                _ = self.counters.insert(StoreId { tree, node }, *row)
            }
            (TreePart::Checkpoint(node, _), Row::Checkpoint(row)) => {
                self.checkpoints.entry(StoreId { tree, node }).or_default().push(row);
            }
            (TreePart::Signal(node, ..), Row::Signal(row)) => {
                self.signals.entry(StoreId { tree, node }).or_default().push(row);
            }
            (TreePart::Receiver(..), Row::Receiver) => _ = self.receivers.insert(key),
            _ => return Some(key),
        }
        None
    }

    fn contents(&self, id: StoreId) -> (&[Arc<CheckpointRow>], &[Arc<SignalRow>]) {
        (
            self.checkpoints.get(&id).map_or(&[], Vec::as_slice),
            self.signals.get(&id).map_or(&[], Vec::as_slice),
        )
    }
}

pub(super) fn store_counters_equal_a_scan(rows: &AllRows, violations: &mut Vec<Violation>) {
    let stores = &rows.trees.stores;
    let ids: BTreeSet<_> =
        stores.counters.keys().chain(stores.checkpoints.keys()).chain(stores.signals.keys()).collect();
    for id in ids {
        let (checkpoints, signals) = stores.contents(*id);
        let bytes = checkpoints.iter().map(|row| row.bytes()).chain(signals.iter().map(|row| row.bytes()));
        let scanned = (checkpoints.len(), signals.len(), bytes.sum());
        let counted =
            stores.counters.get(id).map(|row| (row.names as usize, row.unread_signals as usize, row.bytes));
        if counted != Some(scanned) {
            let text = format!("store {} counts {counted:?}, but its rows add up to {scanned:?}", id.node);
            violations.push(Violation::Tree(id.tree.0, text));
        }
    }
}

/// An active run is the only user of its store, and a marked run is on its last execution.
pub(super) fn runs_match_their_stores(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, active) in &rows.active {
        let fields = &active.extension;
        let row = fields.store.and_then(|id| rows.trees.stores.counters.get(&id));
        let problem = match () {
            () if fields.store.is_some() && row.is_none_or(|row| row.run != *run) => {
                "its store is missing or belongs to another run"
            }
            () if fields.has_checkpoints != row.is_some_and(|row| row.names > 0) => {
                "it disagrees with its store about having checkpoints"
            }
            () if fields.at_most_once && !active.is_in_flight() => {
                "it is at most once, but waits for another execution"
            }
            () if fields.wait_left.is_some() && !matches!(active.state, ActiveState::Suspended { .. }) => {
                "the deadline of its wait is stopped, but it is not suspended"
            }
            () if fields.wait.is_none() && !fields.concurrent_waits.is_empty() => {
                "it lists concurrent waits, but does not wait"
            }
            () => continue,
        };
        violations.push(Violation::Run(*run, problem.into()));
    }
}

/// No wake-up is lost: a run never waits for a signal that it could receive, and a signal finds every waiting child.
pub(super) fn waits_can_end(rows: &AllRows, violations: &mut Vec<Violation>) {
    let stores = &rows.trees.stores;
    let mut receivers = BTreeSet::new();
    for (run, active) in &rows.active {
        let Some((wait, id)) = active.extension.wait.as_ref().zip(active.extension.store) else { continue };
        for (name, signal) in active.waits() {
            let Some(signal) = signal else { continue };
            receivers.extend(active.extension.child.as_ref().map(|_| id.tree.receiver_key(signal, run.job)));
            let (checkpoints, own) = stores.contents(id);
            if !checkpoints.iter().any(|row| row.name == name && row.wait_state() == Some(WaitState::Pending))
            {
                violations
                    .push(Violation::Run(*run, "it waits for a signal without a pending checkpoint".into()));
            }
            let mut unread = own.iter().chain(stores.contents(StoreId::of_root(id.tree)).1);
            if active.stop.is_none() && unread.any(|row| row.name == signal && row.at <= wait.until) {
                violations
                    .push(Violation::Run(*run, format!("it waits for signal {signal:?}, which has arrived")));
            }
        }
    }
    for key in receivers.symmetric_difference(&stores.receivers) {
        if let Key::Tree(tree, TreePart::Receiver(_, job)) = key {
            violations.push(Violation::Tree(
                tree.0,
                format!("the receiver row of child {job} does not match its wait"),
            ));
        }
    }
}
