//! Changes the cluster limits. All replicas switch at the same log entry.

use crate::schema::command::SetLimits;
use crate::schema::reply::{Rejection, Reply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

#[expect(clippy::unnecessary_wraps, reason = "all command handlers have the same signature")]
pub(super) fn apply(change: &mut Change<'_>, set: &SetLimits) -> Result<Reply, BaseError> {
    if let Err(error) = set.limits.check() {
        return Ok(Reply::Rejected(Rejection::from(error)));
    }
    if set.expected.as_deref().is_some_and(|expected| expected != change.limits()) {
        return Ok(Reply::Rejected(Rejection::LimitsChanged));
    }
    change.set_limits(set.limits);
    Ok(Reply::Done)
}
