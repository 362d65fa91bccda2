//! Raises the feature level. All replicas switch at the same log entry.

use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::command::RaiseLevel;
use crate::machine::level::NEWEST;
use crate::machine::reply::Reply;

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
