//! Starts and ends the pause of all node groups and the silence of all alarms. Each is one row, beside the pauses of
//! single groups and the silences of single rules, which it neither changes nor lifts.

use raftsman_domain::NodeGroup;

use crate::ReadRows;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::pause::{ClusterPause, PauseCluster, RESUMED_GROUPS_MAX};
use crate::schema::reply::Reply;
use crate::schema::row::Hold;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn pause(change: &mut Change<'_>, command: &PauseCluster) -> Result<Reply, BaseError> {
    let request = Hold::new(change.now(), &command.by, &command.reason, command.until);
    let old = change.cluster_pause(command.scope)?;
    let mut new = match (command.scope, old.as_ref()) {
        (ClusterPause::Groups, Some(old)) => old.lengthened_by(request).unwrap_or_else(|| old.clone()),
        // Like any silence, it takes the new end, and keeps its start so that it still covers the alarms raised in it.
        (ClusterPause::Alarms, Some(old)) if old.until().is_none_or(|until| until > change.now()) => {
            let reason = if request.reason.is_empty() { old.reason.clone() } else { request.reason };
            Hold { since: old.since, reason, ..request }
        }
        _ => request,
    };
    new.extension.resumed_groups.clear();
    if old.as_ref() == Some(&new) {
        return Ok(Reply::Changed(false));
    }
    change.put_pause(Key::ClusterPause(command.scope), new)?;
    Ok(Reply::Changed(true))
}

pub(super) fn resume(change: &mut Change<'_>, scope: ClusterPause) -> Result<Reply, BaseError> {
    if change.cluster_pause(scope)?.is_none() {
        return Ok(Reply::Changed(false));
    }
    change.delete(Key::ClusterPause(scope))?;
    if scope == ClusterPause::Groups {
        let groups = Vec::from_iter(change.indexes().ready_groups().map(|(group, _)| group.clone()));
        groups.into_iter().for_each(|group| change.effect(Effect::Ready(group)));
    }
    Ok(Reply::Changed(true))
}

/// Takes a node group out of the pause of all groups. Returns false if that pause does not cover it, or has no room.
pub(super) fn exempt(change: &mut Change<'_>, group: &NodeGroup) -> Result<bool, BaseError> {
    let Some(mut pause) = change.cluster_pause(ClusterPause::Groups)? else { return Ok(false) };
    let resumed = &mut pause.extension.resumed_groups;
    if resumed.len() >= RESUMED_GROUPS_MAX || !resumed.insert(group.clone()) {
        return Ok(false);
    }
    change.put_pause(Key::ClusterPause(ClusterPause::Groups), pause)?;
    Ok(true)
}

/// A group that is created again under the name of a deleted one is new, so the pause of all groups covers it.
pub(super) fn on_group_deleted(change: &mut Change<'_>, group: &NodeGroup) -> Result<(), BaseError> {
    if let Some(mut pause) = change.cluster_pause(ClusterPause::Groups)?
        && pause.extension.resumed_groups.remove(group)
    {
        change.put_pause(Key::ClusterPause(ClusterPause::Groups), pause)?;
    }
    Ok(())
}
