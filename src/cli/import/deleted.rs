//! Decides whether the job of an earlier import was deleted, so that it may be imported again.
//!
//! A missing job may also have moved to another node group, or have ended or been cancelled and then been removed by retention.
//! Importing that one again would repeat its work, so only the audit log counts as proof of a deletion.

use raftsman_client::{ClientError, JobClient, JobRef};
use raftsman_protocol::pb::audit_service_client::AuditServiceClient;
use raftsman_protocol::{Reason, pb};

/// The `what` of a deletion in the audit log.
pub(super) const JOB_DELETE: &str = "job delete";
/// The largest page that the server returns.
const PAGE_SIZE: i32 = 1000;

/// One submit of an imported job.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) job: &'a pb::Job,
    /// How many earlier imports of the job are already known to be deleted.
    pub(super) deletions: usize,
}

/// The state of the job that an earlier import created.
pub(super) enum EarlierJob {
    Deleted,
    NotDeleted,
    /// It is missing, and the caller may not read the audit log.
    Unknown,
}

/// Finds out whether `earlier`, the result of a previous import, was deleted.
///
/// # Errors
/// If the cluster cannot be reached.
pub(super) async fn check_earlier(
    client: &JobClient,
    earlier: JobRef,
    attempt: Attempt<'_>,
) -> Result<EarlierJob, ClientError> {
    match client.get(earlier.clone()).await {
        Err(ClientError::Refused(rpc_error)) if rpc_error.reason == Reason::JobNotFound => {}
        Ok(_) | Err(ClientError::Refused(_)) => return Ok(EarlierJob::NotDeleted),
        Err(error) => return Err(error),
    }
    // The records of a task id include the deletions of the jobs that had it before.
    let (target, explained) = match earlier {
        JobRef::Id(id) => (id, 0),
        JobRef::Task { task_id, .. } => (task_id, attempt.deletions),
    };
    let filter =
        pb::ListAuditRequest { node_group: attempt.job.node_group.clone(), target, ..Default::default() };
    let Some(records) = job_audit(client, filter).await? else { return Ok(EarlierJob::Unknown) };
    let is_deletion = |record: &&pb::AuditRecord| record.what == JOB_DELETE;
    let is_deleted = records.first().filter(is_deletion).is_some()
        && records.iter().filter(is_deletion).count() > explained;
    Ok(if is_deleted { EarlierJob::Deleted } else { EarlierJob::NotDeleted })
}

/// The audit records of actions on jobs that match `filter`, newest first. `None` if the caller may not read them.
///
/// # Errors
/// If the cluster cannot be reached.
pub(super) async fn job_audit(
    client: &JobClient,
    filter: pb::ListAuditRequest,
) -> Result<Option<Vec<pb::AuditRecord>>, ClientError> {
    let mut request = pb::ListAuditRequest { what: "job".into(), page_size: PAGE_SIZE, ..filter };
    let mut records = Vec::new();
    loop {
        let call = async |via, request| AuditServiceClient::new(via).list_audit(request).await;
        let page = match client.read(request.clone(), call).await {
            Err(ClientError::Refused(_)) => return Ok(None),
            page => page?,
        };
        records.extend(page.records);
        if page.next_page_token.is_empty() {
            return Ok(Some(records));
        }
        request.page_token = page.next_page_token;
    }
}
