//! Purges audit records by age and by count.

use raftsman_domain::Timestamp;

use crate::schema::key::Key;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Purges the oldest records until none is older than `oldest_retained` and at most `records_max` remain.
/// Returns false if it used up `budget` deletions.
pub(super) fn purge_old(
    change: &mut Change<'_>,
    oldest_retained: Timestamp,
    records_max: u64,
    budget: usize,
) -> Result<bool, BaseError> {
    for _ in 0..budget {
        let range = *change.audit();
        if range.count() == 0 {
            return Ok(true);
        }
        let key = Key::Audit(range.first);
        if range.count() <= records_max
            && change.audit_row(range.first)?.is_none_or(|row| row.at >= oldest_retained)
        {
            return Ok(true);
        }
        change.delete(key)?;
        change.audit().first += 1;
    }
    Ok(false)
}
