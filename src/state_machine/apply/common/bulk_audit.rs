//! Writes the audit records of a large bulk request: a detail for each job, and one summary that counts them.
//!
//! The first part of the request that changes a job creates the summary, and the later parts update it in their own
//! transactions. Its count is therefore correct even if the request is interrupted.

use raftsman_domain::RequestId;

use super::audit_records::append;
use crate::ReadRows;
use crate::schema::audit::{AuditEvent, AuditRow, BulkSummary};
use crate::schema::command::Fingerprint;
use crate::schema::key::Key;
use crate::schema::row::{RequestRow, Row, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Appends the records of one part of the request.
pub(super) fn write(
    change: &mut Change<'_>,
    request: &RequestId,
    rows: Vec<AuditRow>,
) -> Result<(), BaseError> {
    let is_summarized = add_to_summary(change, request, &rows)?;
    for row in rows {
        let event = match row.event {
            AuditEvent::Job(job, event) if is_summarized => {
                count_detail(change);
                AuditEvent::BulkDetail(job, event)
            }
            event => event,
        };
        append(change, AuditRow { event, ..row });
    }
    Ok(())
}

fn count_detail(change: &mut Change<'_>) {
    let number = change.audit().next;
    let meta = change.meta_extension();
    if meta.audit_details == 0 {
        meta.audit_details_from = number;
    }
    meta.audit_details += 1;
}

/// Returns false if the rows are not about jobs, or if the request's id is taken by anything but a retained summary of their caller.
fn add_to_summary(
    change: &mut Change<'_>,
    request: &RequestId,
    rows: &[AuditRow],
) -> Result<bool, BaseError> {
    let Some(first @ AuditRow { event: AuditEvent::Job(job, event), .. }) = rows.first() else {
        return Ok(false);
    };
    let number = match change.request(request)?.map(|row| row.reply) {
        Some(StoredReply::BulkSummary(number)) => number,
        Some(_) => return Ok(false),
        None => {
            let number = change.audit().next;
            let summary = BulkSummary { first: *event, node_group: Some(job.node_group.clone()), count: 0 };
            append(change, AuditRow { event: AuditEvent::Bulk(summary), ..first.clone() });
            let reply = StoredReply::BulkSummary(number);
            change.put_request(
                request,
                RequestRow { at: first.at, fingerprint: Fingerprint::default(), reply },
            )?;
            number
        }
    };
    let Some(mut row) = change.audit_row(number)?.filter(|row| row.actor.who == first.actor.who) else {
        return Ok(false);
    };
    let AuditEvent::Bulk(summary) = &mut row.event else { return Ok(false) };
    summary.count += rows.len() as u64;
    summary.node_group.take_if(|group| rows.iter().any(|row| row.event.node_group() != Some(&*group)));
    change.put_untyped(Key::Audit(number), Row::Audit(row))?;
    Ok(true)
}
