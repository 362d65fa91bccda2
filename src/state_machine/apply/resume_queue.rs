//! Resumes a paused node group. The runs that accumulated are dispatched in the usual order.

use crate::state_machine::schema::command::ResumeQueue;
use crate::state_machine::schema::effect::Effect;
use crate::state_machine::schema::key::Key;
use crate::state_machine::schema::reply::Reply;
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, resume: &ResumeQueue) -> Result<Reply, BaseError> {
    if change.paused(&resume.node_group)?.is_none() {
        return Ok(Reply::Changed(false));
    }
    change.delete(Key::Paused(resume.node_group.clone()))?;
    change.effect(Effect::Ready(resume.node_group.clone()));
    Ok(Reply::Changed(true))
}
