//! Delivers a signal to the run or descendant that waits for it, or stores it until one does.

use raftsman_domain::{JobId, Position, RunId};

use super::{Checked, deadlines, store, waits};
use crate::ReadRows;
use crate::schema::checkpoint::{SignalRow, StoreId};
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, ActiveState};
use crate::schema::workflow::{TreeId, TreePart};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(crate) fn send(
    change: &mut Change<'_>,
    (run, mut live): (RunId, ActiveRun),
    signal: SignalRow,
) -> Checked<()> {
    if awaits(change, &live, &signal.name)? {
        return deliver(change, (run, live), signal);
    }
    if let (None, Some(id)) = (&live.extension.child, live.extension.workflow)
        && let Some(child) = first_receiver(change, id.tree, &signal.name)?
    {
        return deliver(change, child, signal);
    }
    if live.superseded {
        return Ok(Err("its job was replaced; send the signal to the run of the new revision".to_owned()));
    }
    // The retry of a workflow takes over the tree only when it starts.
    if let (Some(resumption), None) = (&live.extension.resumption, live.extension.workflow) {
        let owner = RunId { number: resumption.from, ..run };
        let Some(id) = change.tree_owned_by(owner)? else {
            return Ok(Err(format!("it can no longer continue the steps of run {owner}")));
        };
        return store::push_signal(change, (owner, StoreId::of_root(id.tree)), signal);
    }
    let id = store::id_of(change, run, &live);
    let stored = store::push_signal(change, (run, id), signal)?;
    if stored.is_ok() && live.extension.store.replace(id).is_none() {
        change.put_active(run, live)?;
    }
    Ok(stored)
}

fn awaits(change: &Change<'_>, live: &ActiveRun, signal: &str) -> Result<bool, BaseError> {
    let wait = live.extension.wait.as_ref().filter(|_| live.stop.is_none() && !live.superseded);
    let Some(wait) = wait.filter(|_| receiver(live, signal).is_some()) else { return Ok(false) };
    Ok(change.now() <= wait.until
        || live.extension.wait_left.is_some()
        || deadlines::is_in_doubt(change, live)?)
}

/// Returns the name of the checkpoint that takes the signal.
fn receiver<'a>(live: &'a ActiveRun, signal: &str) -> Option<&'a str> {
    live.waits().find(|(_, awaited)| *awaited == Some(signal)).map(|(name, _)| name)
}

/// Returns the oldest child that waits for the signal.
fn first_receiver(
    change: &Change<'_>,
    tree: TreeId,
    signal: &str,
) -> Result<Option<(RunId, ActiveRun)>, BaseError> {
    let mut from = tree.receiver_key(signal, JobId::default());
    let to = tree.receiver_key(signal, JobId(Position::MAX));
    // The loop passes over the active children whose wait has timed out or that are being stopped.
    while let Some((Key::Tree(_, TreePart::Receiver(_, job)), _)) = change.scan(&from, &to, 1)?.pop() {
        let run = RunId { job, number: 0 };
        if let Some(live) = change.active_run(run)?
            && awaits(change, &live, signal)?
        {
            return Ok(Some((run, ActiveRun::clone(&live))));
        }
        from = tree.receiver_key(signal, JobId::from_u64(job.as_u64() + 1));
    }
    Ok(None)
}

fn deliver(change: &mut Change<'_>, (run, mut live): (RunId, ActiveRun), signal: SignalRow) -> Checked<()> {
    if let (Some(name), Some(wait)) =
        (receiver(&live, &signal.name).map(str::to_owned), &mut live.extension.wait)
    {
        wait.name = name;
    }
    if let Err(problem) = waits::end_early(change, (run, &mut live), signal.payload)? {
        return Ok(Err(problem));
    }
    match &mut live.state {
        ActiveState::Waiting { .. } if live.extension.awaited_run.is_some() => {}
        ActiveState::Waiting { .. } => {
            live.state = ActiveState::Ready { since: change.now() };
            change.effect(Effect::Ready(live.node_group.clone()));
        }
        ActiveState::Suspended { until } => *until = None,
        // A run that is about to be parked becomes ready instead.
        ActiveState::Executing { .. } | ActiveState::Ready { .. } | ActiveState::Parent(_) => {}
    }
    change.put_active(run, live).map(Ok)
}
