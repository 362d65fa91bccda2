//! Applies the wrapped command unchanged, then writes an audit record with the caller's identity.

use crate::machine::audit::PendingAudit;
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::Audited;
use crate::machine::reply::Reply;

pub(super) fn apply(change: &mut Change<'_>, audited: &Audited) -> Result<Reply, BaseError> {
    let before = PendingAudit::capture(change, &audited.inner)?;
    let reply = super::apply(change, &audited.inner)?;
    before.write(change, &audited.actor, &audited.inner, &reply);
    Ok(reply)
}
