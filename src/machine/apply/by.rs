//! Applies the wrapped command unchanged, then writes an audit record with the caller's identity.

use crate::machine::audit::Before;
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::By;
use crate::machine::reply::Reply;

pub(super) fn apply(change: &mut Change<'_>, by: &By) -> Result<Reply, BaseError> {
    let before = Before::of(change, &by.act)?;
    let reply = super::apply(change, &by.act)?;
    before.write(change, &by.actor, &by.act, &reply);
    Ok(reply)
}
