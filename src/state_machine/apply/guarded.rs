//! Applies the wrapped command only if the jobs that it reaches are within the caller's scope.
//!
//! A denial changes nothing and is not stored for deduplication, so the same request can succeed later with
//! another token.

use crate::schema::command::Guarded;
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, guarded: &Guarded) -> Result<Reply, BaseError> {
    match guarded.guard.check_state(change.rows_before(), &guarded.inner)? {
        Some(rejection) => Ok(Reply::Rejected(rejection)),
        None => super::apply(change, &guarded.inner),
    }
}
