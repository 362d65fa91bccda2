//! `ScheduleService.ListRevisions`: shows who changed which fields of a job.

use std::sync::Arc;

use raftsman_domain::{FieldError, JobId, Scope};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::rules::revisions::RevisionView;
use raftsman_state_machine::schema::command::JobRef;
use raftsman_state_machine::schema::row::JobRow;
use raftsman_state_machine::{BaseError, ReadRows, Rows};
use tonic::Status;

use super::field_changes::{Payloads, changes_with};
use crate::common::handler_support::{invalid_argument, parse_job_ref, read_rows};
use crate::services::job::not_found;

pub(super) async fn list_revisions(
    tracker: &JobTracker,
    request: pb::ListRevisionsRequest,
) -> Result<pb::ListRevisionsResponse, Status> {
    let (id, task) = match request.target {
        Some(pb::list_revisions_request::Target::JobId(id)) => (Some(id), None),
        Some(pb::list_revisions_request::Target::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    let (job, scope, number) = (parse_job_ref(id, task)?, CallerContext::scope(), request.revision);
    let read = |rows: &Rows<'_>, ()| {
        Ok(History::read(rows, &job, &scope)?.map(|history| (history.id, history.to_wire(number))))
    };
    let (found, mark) = read_rows(tracker, request.consistency, |_| (), read).await?;
    let (id, revisions) = found.ok_or_else(|| not_found::job(tracker, &job))?;
    let revisions = revisions.map_err(|error| invalid_argument(vec![error]))?;
    Ok(pb::ListRevisionsResponse { job_id: id.to_string(), revisions, read: mark })
}

/// A job and its retained revisions, newest first.
pub(super) struct History {
    pub(super) id: JobId,
    pub(super) job: Arc<JobRow>,
    revisions: Vec<RevisionView>,
}

impl History {
    /// Returns `None` if the job does not exist or is outside the scope.
    pub(super) fn read(rows: &Rows<'_>, job: &JobRef, scope: &Scope) -> Result<Option<History>, BaseError> {
        let Some(id) = rows.resolve_job(job)? else { return Ok(None) };
        let Some(job) = rows.job(id)?.filter(|job| scope.has_job(&job.spec)) else { return Ok(None) };
        let revisions = rows.revisions_since(id, &job, 1)?;
        Ok(Some(History { id, job, revisions }))
    }

    pub(super) fn find(&self, number: u64) -> Result<&RevisionView, FieldError> {
        self.revisions.iter().find(|view| u64::from(view.number) == number).ok_or_else(|| {
            let (id, newest) = (self.id, self.job.revision);
            let oldest = self.revisions.last().map_or(newest, |view| view.number);
            let problem = format!(
                "is {number}, which job {id} does not retain; give a revision from {oldest} to {newest}"
            );
            FieldError::new("revision", problem)
        })
    }

    /// Converts all revisions if `number` is 0, and otherwise that revision with its specification.
    fn to_wire(&self, number: u64) -> Result<Vec<pb::Revision>, FieldError> {
        if number == 0 {
            return Ok(self.revisions.iter().map(|view| revision(&self.job, view)).collect());
        }
        let view = self.find(number)?;
        Ok(vec![pb::Revision { spec: Some(view.protected_spec().into()), ..revision(&self.job, view) }])
    }
}

/// Converts a revision to its wire form, without its specification.
pub(super) fn revision(job: &JobRow, view: &RevisionView) -> pb::Revision {
    let base = pb::Revision { revision: view.number.into(), ..pb::Revision::default() };
    match &view.change {
        Some(change) => pb::Revision {
            create_time: Some(timestamp(change.at)),
            by: change.by.clone(),
            reason: change.reason.clone(),
            job_set: change.set.as_ref().map(ToString::to_string).unwrap_or_default(),
            changes: {
                let is_secret = view.is_secret || change.previous.extension.secret_payload;
                let payloads = if is_secret { Payloads::Withheld } else { Payloads::Shown };
                changes_with(payloads, [&change.previous, &view.spec], &change.changed_secrets)
            },
            ..base
        },
        None if view.number == 1 => pb::Revision {
            create_time: Some(timestamp(job.created)),
            by: view.spec.submitted_by.clone(),
            ..base
        },
        None if view.number == job.revision => {
            pb::Revision { create_time: Some(timestamp(job.updated)), ..base }
        }
        None => base,
    }
}
