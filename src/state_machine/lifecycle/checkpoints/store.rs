//! Reads and writes the checkpoints and unread signals of one run, and keeps them within their limits.

use std::sync::Arc;

use raftsman_domain::RunId;
use raftsman_domain::checkpoint::limits::{NAMES_MAX, RUN_BYTES_MAX, UNREAD_SIGNALS_MAX};
use raftsman_domain::workflow::limits::TREE_BYTES_MAX;

use super::Checked;
use crate::ReadRows;
use crate::schema::checkpoint::{CheckpointRow, SignalRow, StoreId, StoreRow};
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, Row};
use crate::schema::workflow::{TreeId, TreePart};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// A signal with its place in a store.
pub(crate) struct Unread {
    store: StoreId,
    key: Key,
    pub(crate) signal: Arc<SignalRow>,
}

/// Returns the run's store, or the id that its first write gives it.
pub(crate) fn id_of(change: &mut Change<'_>, run: RunId, live: &ActiveRun) -> StoreId {
    let fields = &live.extension;
    fields.store.unwrap_or_else(|| match &fields.child {
        Some(link) => StoreId { tree: link.workflow.tree, node: run.job.0 },
        None => {
            let tree = fields.workflow.map(|id| id.tree).or(fields.output.as_ref().map(|staged| staged.tree));
            StoreId::of_root(tree.unwrap_or_else(|| TreeId(change.new_id())))
        }
    })
}

pub(crate) fn put_counters(change: &mut Change<'_>, id: StoreId, row: StoreRow) -> Result<(), BaseError> {
    change.put_untyped(id.key(), Row::Store(Box::new(row)))
}

/// Returns the row under the hash of this name. Its own name differs if two hashes collide.
pub(crate) fn checkpoint(
    change: &Change<'_>,
    live: &ActiveRun,
    name: &str,
) -> Result<Option<Arc<CheckpointRow>>, BaseError> {
    let Some(id) = live.extension.store else { return Ok(None) };
    Ok(if let Some(Row::Checkpoint(row)) = change.get(&id.checkpoint_key(name))? { Some(row) } else { None })
}

/// Adds or replaces a checkpoint, and removes the signal that it received. The caller stores `live`.
pub(crate) fn put_checkpoint(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    mut new: CheckpointRow,
    received: Option<Unread>,
) -> Checked<Arc<CheckpointRow>> {
    let old = checkpoint(change, live, &new.name)?;
    let id = id_of(change, run, live);
    let before = change.store(id)?.unwrap_or_default();
    if old.is_none() && before.names >= NAMES_MAX {
        return Ok(Err(format!(
            "the run already has the maximum of {NAMES_MAX} checkpoints; keep a cursor instead of one for each item"
        )));
    }
    let old_bytes = old.as_ref().map_or(0, |old| old.bytes());
    let moved = received.as_ref().map_or(0, |unread| unread.signal.bytes());
    let moved_within = if received.as_ref().is_some_and(|unread| unread.store == id) { moved } else { 0 };
    let run_bytes = before.bytes + new.bytes() - old_bytes - moved_within;
    if let Some(problem) =
        size_problem(run_bytes, change.tree_bytes(id.tree)? + new.bytes() - old_bytes - moved)
    {
        return Ok(Err(problem));
    }
    if let Some(unread) = received {
        remove_signal(change, unread)?;
    }
    change.release_tree_bytes(id.tree, old_bytes.saturating_sub(new.bytes()))?;
    change.reserve_tree_bytes(id.tree, new.bytes().saturating_sub(old_bytes))?;
    let names = before.names + u32::from(old.is_none());
    let row = StoreRow { run, names, bytes: run_bytes, ..change.store(id)?.unwrap_or_default() };
    put_counters(change, id, row)?;
    new.number = old.as_ref().map_or(before.names, |old| old.number);
    // Saving the same cursor again is no progress, so a job that always crashes after it is still quarantined.
    if old.is_none_or(|old| old.value != new.value || old.wait_state() != new.wait_state()) {
        live.extension.forgiven_reclaims = live.reclaims;
    }
    (live.extension.store, live.extension.has_checkpoints) = (Some(id), true);
    let new = Arc::new(new);
    change.put_untyped(id.checkpoint_key(&new.name), Row::Checkpoint(Arc::clone(&new)))?;
    Ok(Ok(new))
}

pub(crate) fn remove_checkpoint(change: &mut Change<'_>, id: StoreId, name: &str) -> Result<(), BaseError> {
    let key = id.checkpoint_key(name);
    let (Some(Row::Checkpoint(old)), Some(row)) = (change.get(&key)?, change.store(id)?) else {
        return Ok(());
    };
    change.delete(key)?;
    change.release_tree_bytes(id.tree, old.bytes())?;
    put_counters(change, id, StoreRow { names: row.names - 1, bytes: row.bytes - old.bytes(), ..row })
}

pub(crate) fn push_signal(
    change: &mut Change<'_>,
    (run, id): (RunId, StoreId),
    signal: SignalRow,
) -> Checked<()> {
    let mut row = change.store(id)?.unwrap_or(StoreRow { run, ..StoreRow::default() });
    if row.unread_signals >= UNREAD_SIGNALS_MAX {
        return Ok(Err(format!(
            "it already has the maximum of {UNREAD_SIGNALS_MAX} unread signals; send this one after it has received some"
        )));
    }
    row.bytes += signal.bytes();
    if let Some(problem) = size_problem(row.bytes, change.tree_bytes(id.tree)? + signal.bytes()) {
        return Ok(Err(problem));
    }
    change.reserve_tree_bytes(id.tree, signal.bytes())?;
    change.put_new(id.signal_key(&signal.name, row.next_signal), Row::Signal(Arc::new(signal)));
    (row.unread_signals, row.next_signal) = (row.unread_signals + 1, row.next_signal + 1);
    put_counters(change, id, row).map(Ok)
}

pub(crate) fn oldest_signal(
    change: &Change<'_>,
    id: StoreId,
    name: &str,
) -> Result<Option<Unread>, BaseError> {
    if change.store(id)?.is_none_or(|row| row.unread_signals == 0) {
        return Ok(None);
    }
    let (from, to) = (id.signal_key(name, 0), id.signal_key(name, u32::MAX));
    let rows = change.scan(&from, &to, UNREAD_SIGNALS_MAX as usize)?;
    Ok(rows.into_iter().find_map(|(key, row)| match row {
        Row::Signal(signal) if signal.name == name => Some(Unread { store: id, key, signal }),
        _ => None,
    }))
}

pub(super) fn unread_signals(change: &Change<'_>, id: StoreId) -> Result<Vec<Arc<SignalRow>>, BaseError> {
    if change.store(id)?.is_none_or(|row| row.unread_signals == 0) {
        return Ok(Vec::new());
    }
    let key = |bound| Key::Tree(id.tree, TreePart::Signal(id.node, bound, bound));
    let rows = change.scan(&key(0), &key(u32::MAX), UNREAD_SIGNALS_MAX as usize)?.into_iter();
    Ok(rows.filter_map(|(_, row)| if let Row::Signal(signal) = row { Some(signal) } else { None }).collect())
}

fn remove_signal(change: &mut Change<'_>, unread: Unread) -> Result<(), BaseError> {
    let Some(mut row) = change.store(unread.store)? else { return Ok(()) };
    (row.unread_signals, row.bytes) = (row.unread_signals - 1, row.bytes - unread.signal.bytes());
    change.delete(unread.key)?;
    change.release_tree_bytes(unread.store.tree, unread.signal.bytes())?;
    put_counters(change, unread.store, row)
}

fn size_problem(run_bytes: u64, tree_bytes: u64) -> Option<String> {
    let (holder, max) = match () {
        () if run_bytes > RUN_BYTES_MAX => ("the run's checkpoints and unread signals", RUN_BYTES_MAX),
        () if tree_bytes > TREE_BYTES_MAX => {
            ("the workflow's items, results and checkpoints", TREE_BYTES_MAX)
        }
        () => return None,
    };
    Some(format!("{holder} would exceed {} MiB; store references instead of data", max >> 20))
}
