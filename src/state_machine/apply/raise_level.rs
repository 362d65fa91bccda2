//! Raises the feature level. All replicas switch at the same log entry.

use crate::state_machine::schema::command::RaiseLevel;
use crate::state_machine::schema::level::NEWEST;
use crate::state_machine::schema::reply::Reply;
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

/// A level that this release does not support stops the node, because its state would otherwise diverge from
/// the other replicas.
pub(super) fn apply(change: &mut Change<'_>, raise: &RaiseLevel) -> Result<Reply, BaseError> {
    if raise.to > NEWEST {
        return Err(BaseError::UnsupportedLevel { level: raise.to });
    }
    let rises = raise.to > change.feature_level();
    if rises {
        change.set_feature_level(raise.to);
    }
    Ok(Reply::Changed(rises))
}
