//! Raises the feature level. All replicas switch at the same log entry.

use crate::lifecycle::workflow::control;
use crate::schema::command::RaiseLevel;
use crate::schema::key::Key;
use crate::schema::level::{COMPOSITION, FIRST, HISTORY_BYTES, NEWEST};
use crate::schema::limits::Limits;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// A level that this release does not support stops the node, because its state would otherwise diverge from
/// the other replicas.
pub(crate) fn apply(change: &mut Change<'_>, raise: &RaiseLevel) -> Result<Reply, BaseError> {
    if raise.to > NEWEST {
        return Err(BaseError::UnsupportedLevel { level: raise.to });
    }
    let rises = raise.to > change.feature_level();
    if raise.to >= HISTORY_BYTES && is_new_cluster(change)? {
        change.set_limits(Limits::of_cluster_created_at(raise.to));
    }
    if change.feature_level() < COMPOSITION && raise.to >= COMPOSITION {
        control::revisit_all(change)?;
    }
    if rises {
        change.set_feature_level(raise.to);
    }
    Ok(Reply::Changed(rises))
}

/// A cluster is created at the first level, and raised before it accepts jobs.
fn is_new_cluster(change: &Change<'_>) -> Result<bool, BaseError> {
    Ok(change.feature_level() == FIRST
        && *change.limits() == Limits::default()
        && change.scan(&Key::first_group(), &Key::first_client(), 1)?.is_empty())
}
