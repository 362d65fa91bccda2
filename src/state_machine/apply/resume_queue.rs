//! Resumes a paused node group. The runs that accumulated are dispatched in the usual order.

use crate::schema::command::ResumeQueue;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, resume: &ResumeQueue) -> Result<Reply, BaseError> {
    if change.paused(&resume.node_group)?.is_none() {
        return Ok(Reply::Changed(false));
    }
    change.delete(Key::Paused(resume.node_group.clone()))?;
    change.effect(Effect::Ready(resume.node_group.clone()));
    Ok(Reply::Changed(true))
}
