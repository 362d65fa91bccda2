//! Deletes a node group. LTS also dropped the group's waiting jobs. Raftsman instead rejects the command
//! while the group has jobs, retained runs or online TaskTrackers.
//!
//! The group's job set members stay until they are pruned, so that the next apply does not repeat jobs that have ended.

use raftsman_domain::{Identity, Labels};

use super::{pause_cluster, tracker_online};
use crate::ReadRows;
use crate::schema::command::DeleteGroup;
use crate::schema::key::Key;
use crate::schema::reply::{Rejection, Reply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, delete: &DeleteGroup) -> Result<Reply, BaseError> {
    let group = &delete.node_group;
    let trackers: Vec<Identity> = change
        .indexes()
        .sessions()
        .filter(|(_, (tracker_group, _))| tracker_group == group)
        .map(|(_, (_, identity))| identity.clone())
        .collect();
    let row = change.group_row(group)?;
    let is_known = row.is_some() || !trackers.is_empty();
    let (mut online, mut offline) = (0, Vec::new());
    for identity in trackers {
        match change.tracker(group, &identity)? {
            Some(row) if row.is_online() => online += 1,
            Some(_) | None => offline.push(identity),
        }
    }
    let active = change.indexes().group(group).active();
    let retained = row.map_or(0, |row| row.retained);
    if active + retained + online > 0 || change.has_job_in(group)? {
        return Ok(Reply::Rejected(Rejection::GroupInUse {
            node_group: group.clone(),
            active,
            retained,
            online,
        }));
    }
    if !is_known {
        return Ok(Reply::Rejected(Rejection::UnknownGroup(group.clone())));
    }
    for identity in offline {
        tracker_online::set_labels(change, group, &identity, &Labels::new())?;
        change.delete(Key::Tracker(group.clone(), identity))?;
    }
    change.delete(Key::Sampled(group.clone()))?;
    change.delete(Key::Paused(group.clone()))?;
    pause_cluster::on_group_deleted(change, group)?;
    change.delete(Key::Group(group.clone()))?;
    Ok(Reply::Done)
}
