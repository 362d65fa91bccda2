//! The calls that job files need from a cluster. Tests implement them on a state machine in memory.

use raftsman_client::JobClient;
use raftsman_protocol::pb::access_service_client::AccessServiceClient;
use raftsman_protocol::{Reason, pb};

use crate::calendar::calendars;
use crate::common::connect::{gates, new_idempotency, schedules};
use crate::common::failure::Failure;

pub(super) trait Cluster {
    async fn caller(&self) -> Result<pb::GetCallerResponse, Failure>;
    /// The list is empty if retention has removed the job.
    async fn revisions(&self, job_id: &str) -> Result<Vec<pb::Revision>, Failure>;
    async fn gates(&self) -> Result<Vec<pb::Gate>, Failure>;
    /// Lists the calendars without their days.
    async fn calendars(&self) -> Result<Vec<pb::Calendar>, Failure>;
    async fn calendar(&self, name: &str) -> Result<pb::Calendar, Failure>;
    async fn list_job_set(&self, request: pb::ListJobSetRequest) -> Result<pb::ListJobSetResponse, Failure>;
    async fn apply_jobs(&self, request: pb::ApplyJobsRequest) -> Result<pb::ApplyJobsResponse, Failure>;
    async fn prune_jobs(&self, request: pb::PruneJobsRequest) -> Result<pb::PruneJobsResponse, Failure>;
    async fn set_gate(&self, request: pb::SetGateRequest) -> Result<pb::SetGateResponse, Failure>;
    async fn delete_gate(&self, request: pb::DeleteGateRequest) -> Result<pb::DeleteGateResponse, Failure>;
    async fn set_calendar(&self, request: pb::SetCalendarRequest)
    -> Result<pb::SetCalendarResponse, Failure>;
    async fn delete_calendar(
        &self,
        request: pb::DeleteCalendarRequest,
    ) -> Result<pb::DeleteCalendarResponse, Failure>;
}

impl Cluster for JobClient {
    async fn caller(&self) -> Result<pb::GetCallerResponse, Failure> {
        Ok(self
            .read(pb::GetCallerRequest {}, async |via, request| {
                AccessServiceClient::new(via).get_caller(request).await
            })
            .await?)
    }

    async fn revisions(&self, job_id: &str) -> Result<Vec<pb::Revision>, Failure> {
        let target = Some(pb::list_revisions_request::Target::JobId(job_id.into()));
        let request = pb::ListRevisionsRequest { target, ..Default::default() };
        match self.read(request, async |via, request| schedules(via).list_revisions(request).await).await {
            Err(error) if error.reason() == Some(Reason::JobNotFound) => Ok(Vec::new()),
            response => Ok(response?.revisions),
        }
    }

    async fn gates(&self) -> Result<Vec<pb::Gate>, Failure> {
        let list = self
            .read(pb::ListGatesRequest::default(), async |via, request| gates(via).list_gates(request).await);
        Ok(list.await?.gates)
    }

    async fn calendars(&self) -> Result<Vec<pb::Calendar>, Failure> {
        let list = self.read(pb::ListCalendarsRequest::default(), async |via, request| {
            calendars(via).list_calendars(request).await
        });
        Ok(list.await?.calendars)
    }

    async fn calendar(&self, name: &str) -> Result<pb::Calendar, Failure> {
        Ok(self.get_calendar(name).await?)
    }

    async fn list_job_set(&self, request: pb::ListJobSetRequest) -> Result<pb::ListJobSetResponse, Failure> {
        Ok(self.read(request, async |via, request| schedules(via).list_job_set(request).await).await?)
    }

    async fn apply_jobs(&self, request: pb::ApplyJobsRequest) -> Result<pb::ApplyJobsResponse, Failure> {
        if request.dry_run {
            return Ok(self
                .read(request, async |via, request| schedules(via).apply_jobs(request).await)
                .await?);
        }
        let request = pb::ApplyJobsRequest { idempotency: new_idempotency(), ..request };
        Ok(self.call(request, async |via, request| schedules(via).apply_jobs(request).await).await?)
    }

    async fn prune_jobs(&self, request: pb::PruneJobsRequest) -> Result<pb::PruneJobsResponse, Failure> {
        let request = pb::PruneJobsRequest { idempotency: new_idempotency(), ..request };
        Ok(self.call(request, async |via, request| schedules(via).prune_jobs(request).await).await?)
    }

    async fn set_gate(&self, request: pb::SetGateRequest) -> Result<pb::SetGateResponse, Failure> {
        let request = pb::SetGateRequest { idempotency: new_idempotency(), ..request };
        Ok(self.call(request, async |via, request| gates(via).set_gate(request).await).await?)
    }

    async fn delete_gate(&self, request: pb::DeleteGateRequest) -> Result<pb::DeleteGateResponse, Failure> {
        let request = pb::DeleteGateRequest { idempotency: new_idempotency(), ..request };
        Ok(self.call(request, async |via, request| gates(via).delete_gate(request).await).await?)
    }

    async fn set_calendar(
        &self,
        request: pb::SetCalendarRequest,
    ) -> Result<pb::SetCalendarResponse, Failure> {
        let request = pb::SetCalendarRequest { idempotency: new_idempotency(), ..request };
        Ok(self.call(request, async |via, request| calendars(via).set_calendar(request).await).await?)
    }

    async fn delete_calendar(
        &self,
        request: pb::DeleteCalendarRequest,
    ) -> Result<pb::DeleteCalendarResponse, Failure> {
        let request = pb::DeleteCalendarRequest { idempotency: new_idempotency(), ..request };
        Ok(self.call(request, async |via, request| calendars(via).delete_calendar(request).await).await?)
    }
}
