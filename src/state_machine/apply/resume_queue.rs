//! Resumes a node group, whether it has its own pause or all groups are paused. The runs that accumulated are dispatched
//! in the usual order.

use raftsman_domain::NodeGroup;

use super::pause_cluster;
use crate::ReadRows;
use crate::schema::command::ResumeQueue;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, resume: &ResumeQueue) -> Result<Reply, BaseError> {
    let group = &resume.node_group;
    let is_exempted = pause_cluster::exempt(change, group)?;
    if !is_exempted && change.own_pause(group)?.is_none() {
        return Ok(Reply::Changed(false));
    }
    lift_own_pause(change, group)?;
    Ok(Reply::Changed(true))
}

pub(super) fn lift_own_pause(change: &mut Change<'_>, group: &NodeGroup) -> Result<(), BaseError> {
    change.delete(Key::Paused(group.clone()))?;
    change.effect(Effect::Ready(group.clone()));
    Ok(())
}
