//! Decides whether the job of an earlier import was deleted, so that it may be imported again.
//!
//! A missing job may also have moved to another node group, or have ended and been removed by retention. Importing that one
//! again would repeat its work.

use crate::client::{ClientError, JobClient, JobRef};
use crate::domain::{Clock, SystemClock};
use crate::wire::pb::audit_service_client::AuditServiceClient;
use crate::wire::{Reason, pb, read_timestamp};

/// Whether `earlier`, the result of a previous import of `job`, was deleted.
///
/// # Errors
/// If the cluster cannot be reached.
pub(super) async fn was_deleted(
    client: &JobClient,
    earlier: JobRef,
    job: &pb::Job,
) -> Result<bool, ClientError> {
    match client.get(earlier.clone()).await {
        Err(ClientError::Refused(fault)) if fault.reason == Reason::JobNotFound => {}
        Ok(_) | Err(ClientError::Refused(_)) => return Ok(false),
        Err(error) => return Err(error),
    }
    let target = match earlier {
        JobRef::Id(id) => id,
        JobRef::Task { task_id, .. } => task_id,
    };
    let (what, node_group) = ("job delete".to_owned(), job.node_group.clone());
    let mut request = pb::ListAuditRequest { what, node_group, target, page_size: 1, ..Default::default() };
    loop {
        let call = async |via, request| AuditServiceClient::new(via).list_audit(request).await;
        match client.read(request.clone(), call).await {
            Ok(page) if page.records.is_empty() && !page.next_page_token.is_empty() => {
                request.page_token = page.next_page_token;
            }
            Ok(page) => return Ok(!page.records.is_empty()),
            // Without the audit log there is no proof, so only a job that cannot have finished is imported again.
            Err(ClientError::Refused(_)) => return Ok(!may_have_finished(job)),
            Err(error) => return Err(error),
        }
    }
}

/// Whether the job can have done all its work by now. A cron job without a future occurrence is never imported.
fn may_have_finished(job: &pb::Job) -> bool {
    match &job.schedule {
        Some(pb::job::Schedule::Cron(_)) => false,
        Some(pb::job::Schedule::Repeat(repeat)) => repeat.count.is_some_and(|count| count >= 0),
        Some(pb::job::Schedule::TriggerTime(at)) => {
            !read_timestamp(*at).is_ok_and(|at| at > SystemClock.wall())
        }
        Some(_) | None => true,
    }
}
