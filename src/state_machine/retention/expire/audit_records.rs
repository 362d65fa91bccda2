//! Purges audit records by age and by count. Above the count, the details of bulk requests go first, which leaves gaps in the
//! numbers.

use raftsman_domain::Timestamp;

use crate::ReadRows;
use crate::schema::audit::AuditEvent;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Purges records until none is older than `oldest_retained` and at most `records_max` remain. Returns false if it used up
/// `budget` rows.
pub(super) fn purge_old(
    change: &mut Change<'_>,
    oldest_retained: Timestamp,
    records_max: u64,
    budget: usize,
) -> Result<bool, BaseError> {
    if !purge_details(change, records_max, budget)? {
        return Ok(false);
    }
    for _ in 0..budget {
        let first = change.audit().first;
        if change.audit().count() == 0 {
            return Ok(true);
        }
        let row = change.audit_row(first)?;
        if row.is_none() && change.meta_extension().audit_gaps > 0 {
            skip_gap(change)?;
            continue;
        }
        if retained(change) <= records_max && row.as_ref().is_none_or(|row| row.at >= oldest_retained) {
            return Ok(true);
        }
        if row.is_some_and(|row| matches!(row.event, AuditEvent::BulkDetail(..))) {
            change.meta_extension().audit_details -= 1;
        }
        change.delete(Key::Audit(first))?;
        change.audit().first += 1;
    }
    Ok(false)
}

/// Purges the oldest details until at most `records_max` records or no details remain. Returns false if it has to read more than
/// `budget` rows for that.
fn purge_details(change: &mut Change<'_>, records_max: u64, budget: usize) -> Result<bool, BaseError> {
    let is_done = |change: &mut Change<'_>| {
        change.meta_extension().audit_details == 0 || retained(change) <= records_max
    };
    if is_done(change) {
        return Ok(true);
    }
    let range = *change.audit();
    let from = change.meta_extension().audit_details_from.max(range.first);
    let rows = change.scan(&Key::Audit(from), &Key::Audit(range.next), budget)?;
    let reaches_end = rows.len() < budget;
    for row in rows {
        let (Key::Audit(number), Row::Audit(row)) = row else { continue };
        change.meta_extension().audit_details_from = number + 1;
        if matches!(row.event, AuditEvent::BulkDetail(..)) {
            change.delete(Key::Audit(number))?;
            change.meta_extension().audit_details -= 1;
            change.meta_extension().audit_gaps += 1;
            if is_done(change) {
                return Ok(true);
            }
        }
    }
    Ok(reaches_end)
}

/// Moves the start of the range to the oldest record.
fn skip_gap(change: &mut Change<'_>) -> Result<(), BaseError> {
    let range = *change.audit();
    let oldest = match change.scan(&Key::Audit(range.first), &Key::Audit(range.next), 1)?.first() {
        Some((Key::Audit(number), _)) => *number,
        Some(_) | None => range.next,
    };
    change.meta_extension().audit_gaps -= oldest - range.first;
    change.audit().first = oldest;
    Ok(())
}

fn retained(change: &mut Change<'_>) -> u64 {
    change.audit().count() - change.meta_extension().audit_gaps
}
