//! Marks a TaskTracker as offline and reclaims its executions, except for at-most-once executions that it continues.

use super::tracker_online;
use crate::lifecycle::checkpoints::lost_executions;
use crate::lifecycle::{requeue, routing};
use crate::schema::command::{OfflineReason, ReclaimReason, TrackerOffline};
use crate::schema::level::Rule;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{NodeEvent, TrackerRow, TrackerState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, offline: &TrackerOffline) -> Result<Reply, BaseError> {
    let Some((group, identity, row)) = change.online(offline.session)? else {
        return Ok(Reply::Rejected(Rejection::UnknownSession(offline.session)));
    };
    let (state, since) = (TrackerState::Offline(offline.reason), change.now());
    let joined = Rule::TrackersRecordTheirArrival.applies_at(change.feature_level()).then(|| row.joined());
    let mut row = TrackerRow { state, since, ..TrackerRow::clone(&row) };
    row.extension.joined = joined;
    let mut continuing = Vec::new();
    if offline.reason == OfflineReason::Silent && row.extension.traits.continues_at_most_once {
        continuing = lost_executions::of_session(change, offline.session)?;
        // An execution can be out of contact several times.
        row.extension.lost_executions.retain(|lost| !continuing.contains(lost));
        row.extension.lost_executions.extend(&continuing);
    }
    change.put_tracker(&group, &identity, row)?;
    tracker_online::write_event(
        change,
        &group,
        &identity,
        offline.session,
        NodeEvent::Offline(offline.reason),
    );
    let reason = match offline.reason {
        OfflineReason::Silent => ReclaimReason::TrackerSilent,
        OfflineReason::Left => ReclaimReason::TrackerLeft,
        OfflineReason::Replaced => ReclaimReason::TrackerRestarted,
    };
    let executions: Vec<_> = change.indexes().executions_of(offline.session).collect();
    for execution in executions {
        let Some((run, _)) = change.indexes().execution(execution) else { continue };
        if !(continuing.contains(&(execution, run)) && lost_executions::keep_executing(change, run)?) {
            requeue::reclaim(change, run, reason)?;
        }
    }
    routing::on_tracker_changed(change, &group);
    Ok(Reply::Done)
}
