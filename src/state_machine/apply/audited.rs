//! Applies the wrapped command unchanged, then writes an audit record with the caller's identity.

use raftsman_domain::Principal;

use super::common::audit_records::{PendingAudit, caller_name};
use crate::schema::command::Audited;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, audited: &Audited) -> Result<Reply, BaseError> {
    let before = PendingAudit::capture(change, &audited.inner)?;
    change.set_caller(caller_name(&audited.actor));
    if let Principal::Token { id, .. } = &audited.actor.who {
        change.set_caller_token(id.clone());
    }
    let reply = super::apply(change, &audited.inner)?;
    before.write(change, &audited.actor, &audited.inner, &reply)?;
    Ok(reply)
}
