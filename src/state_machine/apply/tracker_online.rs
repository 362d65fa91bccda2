//! Registers a TaskTracker and assigns its session. A process that reconnects while it is still online keeps
//! its session.
//!
//! When a TaskTracker restarts or returns, the new session takes over the executions that its hello message lists. All
//! other executions of the earlier session are lost and are reclaimed at once. Rejecting a second process
//! with an identity that is in use is left to the leader, which tracks the open streams.

use std::sync::Arc;

use raftsman_domain::{Identity, Labels, NodeGroup, SessionId, TrackerTraits};

use crate::ReadRows;
use crate::lifecycle::node_history;
use crate::lifecycle::{requeue, routing};
use crate::schema::command::{OfflineReason, ReclaimReason, TrackerOnline};
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::reply::Reply;
use crate::schema::row::{
    ActiveRun, ActiveState, Drained, NodeEvent, NodeEventRow, NodeType, Row, TrackerRow, TrackerState,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, online: &TrackerOnline) -> Result<Reply, BaseError> {
    let labels = &online.labels.clone().unwrap_or_default();
    let existing = change.tracker(&online.node_group, &online.identity)?;
    let same = existing.as_ref().filter(|row| row.is_online() && row.incarnation == online.incarnation);
    let session = match same {
        Some(row) => row.session,
        None => SessionId(change.new_id()),
    };
    let since = same.map_or(change.now(), |row| row.since);
    if same.is_none() {
        write_events(change, online, existing.as_deref(), session);
    }
    if let Some(old) = existing.as_ref().filter(|old| old.session != session) {
        take_over(change, old.session, session, online)?;
    }
    let (incarnation, state) = (online.incarnation, same.map_or(TrackerState::Online, |row| row.state));
    let (capacity, kinds) = (online.capacity, online.kinds.clone());
    let (drained, slots) = existing.as_ref().map_or((None, None), |row| (row.drained.clone(), row.slots));
    // A request to exit applies only to the process that received it. A restarted process stays online, but
    // remains drained.
    let leave = same.is_some();
    let drained = drained.map(|drained| Drained { leave: drained.leave && leave, ..drained });
    let mut extension = same.map(|row| row.extension.clone()).unwrap_or_default();
    if online.extension.process != 0 && Rule::QuarantinesCoverTheProcess.applies_at(change.feature_level()) {
        extension.process = online.extension.process;
    }
    if online.extension.traits != TrackerTraits::NONE
        && Rule::TrackersDeclareTraits.applies_at(change.feature_level())
    {
        extension.traits = online.extension.traits;
    }
    if let (None, Some(old)) = (same, &existing) {
        extension.joined =
            Rule::TrackersRecordTheirArrival.applies_at(change.feature_level()).then(|| old.joined());
        let lost = old.extension.lost_executions.iter().copied();
        extension.lost_executions = lost.filter(|(id, _)| online.held_executions.contains(id)).collect();
        // A deploy that drops a declaration may be rolled back, and jobs of the earlier code may still be submitted.
        let (now, cutoff) = (change.now(), change.now() - change.limits().offline_kept);
        let earlier = old.secret_kinds().map(|(kind, ended)| (kind.clone(), Some(ended.unwrap_or(now))));
        extension.secret_kinds = earlier.filter(|(_, ended)| *ended >= Some(cutoff)).collect();
    }
    if !extension.lost_executions.is_empty()
        && Rule::AtMostOnceOutlastsSilence.applies_at(change.feature_level())
    {
        extension.lost_executions.retain(|(id, _)| online.held_executions.contains(id));
    }
    if Rule::SecretKindsHidePayloads.applies_at(change.feature_level()) {
        extension.secret_kinds.extend(online.extension.secret_kinds.iter().map(|kind| (kind.clone(), None)));
    }
    if Rule::FailuresHaveHandlers.applies_at(change.feature_level()) {
        extension.handler_kinds.extend(online.extension.handler_kinds.iter().cloned());
    }
    let row = TrackerRow { session, incarnation, state, since, capacity, kinds, drained, slots, extension };
    if same.is_some_and(|same| same.capacity != row.capacity) {
        change.effect(Effect::SlotsChanged(session));
    }
    change.put_tracker(&online.node_group, &online.identity, row)?;
    set_labels(change, &online.node_group, &online.identity, labels)?;
    routing::on_tracker_changed(change, &online.node_group);
    Ok(Reply::Online(session))
}

/// Replaces a TaskTracker's labels. It writes nothing if they are unchanged, as they always are below feature level 9.
pub(super) fn set_labels(
    change: &mut Change<'_>,
    group: &NodeGroup,
    identity: &Identity,
    labels: &Labels,
) -> Result<(), BaseError> {
    let new = (!labels.is_empty()).then_some(labels);
    if change.indexes().tracker_labels(group, identity) == new {
        return Ok(());
    }
    let key = Key::TrackerLabels(group.clone(), identity.clone());
    match new {
        Some(labels) => change.put_untyped(key, Row::TrackerLabels(Arc::new(labels.clone()))),
        None => change.delete(key),
    }
}

/// Writes the node history. A process that replaces an online one also produces an offline event for the old
/// session.
fn write_events(
    change: &mut Change<'_>,
    online: &TrackerOnline,
    existing: Option<&TrackerRow>,
    session: SessionId,
) {
    let (group, identity) = (&online.node_group, &online.identity);
    if let Some(old) = existing.filter(|old| old.is_online()) {
        write_event(change, group, identity, old.session, NodeEvent::Offline(OfflineReason::Replaced));
    }
    write_event(change, group, identity, session, NodeEvent::Online);
}

pub(super) fn write_event(
    change: &mut Change<'_>,
    group: &NodeGroup,
    identity: &Identity,
    session: SessionId,
    event: NodeEvent,
) {
    let row = NodeEventRow {
        at: change.now(),
        node_type: NodeType::TaskTracker,
        node_group: Some(group.clone()),
        identity: identity.clone(),
        id: session.as_u64(),
        event,
    };
    node_history::write(change, row);
}

fn take_over(
    change: &mut Change<'_>,
    old: SessionId,
    new: SessionId,
    online: &TrackerOnline,
) -> Result<(), BaseError> {
    let executions: Vec<_> = change.indexes().executions_of(old).collect();
    for execution in executions {
        let Some((run, _)) = change.indexes().execution(execution) else { continue };
        if !online.held_executions.contains(&execution) {
            requeue::reclaim(change, run, ReclaimReason::TrackerRestarted)?;
            continue;
        }
        let Some(live) = change.active_run(run)? else { continue };
        let mut live = ActiveRun::clone(&live);
        if let ActiveState::Executing { session, .. } = &mut live.state {
            *session = new;
        }
        if live.extension.out_of_contact.is_some() {
            live.extension.out_of_contact = None;
        }
        change.put_active(run, live)?;
    }
    Ok(())
}
