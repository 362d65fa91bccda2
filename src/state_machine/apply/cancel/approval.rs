//! Rejects an approval by cancelling its child, provided that the child still waits. Approved work is never stopped.

use raftsman_domain::{JobId, RunId};

use crate::ReadRows;
use crate::apply::common::{idempotency, job_lookup};
use crate::lifecycle::workflow::approval;
use crate::schema::command::Cancel;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{Requester, StoredReply};
use crate::schema::workflow::Verdict;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, reject: &Cancel) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &reject.request, |change| {
        let found = job_lookup::find(change, &reject.job)?;
        let Some(job) = found else { return Ok(StoredReply::Rejected(Rejection::UnknownJob)) };
        if !approval::is_pending(change, RunId { job, number: 0 })? {
            return not_waiting(change, job).map(StoredReply::Rejected);
        }
        let requester = Requester::of(&reject.request, &reject.reason);
        super::cancel_job(change, job, &requester).map(StoredReply::Cancelled)
    })
}

fn not_waiting(change: &Change<'_>, job: JobId) -> Result<Rejection, BaseError> {
    let Some(row) = change.job(job)? else { return Ok(Rejection::UnknownJob) };
    let decision =
        row.spec.extension.parent.as_ref().map(|parent| change.rows_before().decision_about(job, parent));
    let state = match decision.transpose()?.flatten() {
        Some(decision) => {
            let verdict = if decision.verdict == Verdict::Approved { "approved" } else { "rejected" };
            let by = if decision.by.is_empty() { String::new() } else { format!(" by {}", decision.by) };
            format!("was already {verdict}{by}")
        }
        None => "is not waiting for an approval".to_owned(),
    };
    Ok(Rejection::Workflow(format!("job {job} {state}; nothing changed")))
}
