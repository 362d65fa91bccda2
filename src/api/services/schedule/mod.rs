//! `ScheduleService`: job sets, revisions and the overview of periodic jobs. Each call has its own file, and
//! the other files hold the planning and the conversions that the calls use.

pub(super) mod apply_jobs;
mod apply_options;
mod apply_plan;
mod apply_results;
mod apply_warnings;
mod declare_schedules;
mod delete_schedule;
mod field_changes;
#[cfg(feature = "test-support")]
pub(super) mod in_memory;
mod leases;
mod list_job_set;
mod list_problems;
mod list_revisions;
mod list_schedules;
mod prune_jobs;
mod put_schedule;
mod restart;
pub(super) mod rollback_job;
mod task_holder;
mod upcoming;

use raftsman_domain::{FieldError, JobSet, NodeGroup, Right, TaskId};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb;
use raftsman_protocol::pb::schedule_service_server::ScheduleService;
use raftsman_state_machine::schema::job_set::JOBS_PER_COMMAND_MAX;
use raftsman_storage::poll_in_place;
use tonic::{Request, Response, Status};

use self::declare_schedules::Declarations;
use crate::auth::middleware;
use crate::common::handler_support::invalid_argument;
use crate::common::planning::Planning;
use crate::forwarding::leader_router::LeaderRouter;
use crate::services::job::run_progress;

pub(crate) struct ScheduleHandler {
    tracker: JobTracker,
    declarations: Declarations,
    router: LeaderRouter,
}

impl ScheduleHandler {
    pub(crate) fn new(tracker: JobTracker) -> ScheduleHandler {
        ScheduleHandler {
            declarations: Declarations::new(&tracker),
            router: LeaderRouter::of(&tracker),
            tracker,
        }
    }
}

impl ScheduleService for ScheduleHandler {
    async fn apply_jobs(
        &self,
        request: Request<pb::ApplyJobsRequest>,
    ) -> Result<Response<pb::ApplyJobsResponse>, Status> {
        let right = middleware::check_caller_right(&request, Right::Submit).map_err(|denial| denial.message);
        let deny = |text| middleware::denied(&self.tracker, text);
        // The handler checks thousands of cron expressions.
        let applying = apply_jobs::apply_jobs(&self.tracker, request.into_inner(), right, &deny);
        poll_in_place(Box::pin(applying)).await.map(Response::new)
    }

    async fn prune_jobs(
        &self,
        request: Request<pb::PruneJobsRequest>,
    ) -> Result<Response<pb::PruneJobsResponse>, Status> {
        prune_jobs::prune_jobs(&self.tracker, request.into_inner()).await.map(Response::new)
    }

    async fn put_schedule(
        &self,
        request: Request<pb::PutScheduleRequest>,
    ) -> Result<Response<pb::PutScheduleResponse>, Status> {
        put_schedule::put_schedule(&Planning::new(&self.tracker, false), request).await.map(Response::new)
    }

    async fn delete_schedule(
        &self,
        request: Request<pb::DeleteScheduleRequest>,
    ) -> Result<Response<pb::DeleteScheduleResponse>, Status> {
        delete_schedule::delete_schedule(&self.tracker, request.into_inner()).await.map(Response::new)
    }

    async fn declare_schedules(
        &self,
        request: Request<pb::DeclareSchedulesRequest>,
    ) -> Result<Response<pb::DeclareSchedulesResponse>, Status> {
        self.declarations.declare(request).await.map(Response::new)
    }

    async fn list_job_set(
        &self,
        request: Request<pb::ListJobSetRequest>,
    ) -> Result<Response<pb::ListJobSetResponse>, Status> {
        list_job_set::list_job_set(&self.tracker, request.into_inner()).await.map(Response::new)
    }

    async fn list_revisions(
        &self,
        request: Request<pb::ListRevisionsRequest>,
    ) -> Result<Response<pb::ListRevisionsResponse>, Status> {
        list_revisions::list_revisions(&self.tracker, request.into_inner()).await.map(Response::new)
    }

    async fn rollback_job(
        &self,
        request: Request<pb::RollbackJobRequest>,
    ) -> Result<Response<pb::RollbackJobResponse>, Status> {
        rollback_job::rollback_job(
            &Planning::new(&self.tracker, request.get_ref().dry_run),
            request.into_inner(),
        )
        .await
        .map(Response::new)
    }

    async fn list_problems(
        &self,
        request: Request<pb::ListProblemsRequest>,
    ) -> Result<Response<pb::ListProblemsResponse>, Status> {
        list_problems::list_problems(&self.tracker, request).await.map(Response::new)
    }

    async fn list_schedules(
        &self,
        request: Request<pb::ListSchedulesRequest>,
    ) -> Result<Response<pb::ListSchedulesResponse>, Status> {
        let mut page = list_schedules::list_schedules(&self.tracker, &request).await?;
        run_progress::add_from_leader(&self.router, &request, &mut page).await;
        Ok(Response::new(page))
    }

    async fn list_upcoming_runs(
        &self,
        request: Request<pb::ListUpcomingRunsRequest>,
    ) -> Result<Response<pb::ListUpcomingRunsResponse>, Status> {
        upcoming::list_runs::list_upcoming_runs(&self.tracker, &request).await.map(Response::new)
    }

    async fn get_timeline(
        &self,
        request: Request<pb::GetTimelineRequest>,
    ) -> Result<Response<pb::GetTimelineResponse>, Status> {
        upcoming::timeline::get_timeline(&self.tracker, &request).await.map(Response::new)
    }
}

fn parse_set(name: &str) -> Result<JobSet, Status> {
    JobSet::new(name).map_err(|error| invalid_argument(vec![FieldError::new("job_set", error.problem)]))
}

/// Parses the optional job set of a call on a gate or a calendar.
pub(super) fn parse_owner(name: &str) -> Result<Option<JobSet>, Status> {
    Some(name).filter(|name| !name.is_empty()).map(parse_set).transpose()
}

fn check_job_count(field: &'static str, count: usize) -> Result<(), Status> {
    if count <= JOBS_PER_COMMAND_MAX {
        return Ok(());
    }
    let problem =
        format!("has {count} entries; at most {JOBS_PER_COMMAND_MAX} are allowed, so send several requests");
    Err(invalid_argument(vec![FieldError::new(field, problem)]))
}

fn task_key(group: &NodeGroup, task: &TaskId) -> pb::TaskKey {
    pb::TaskKey { node_group: group.to_string(), task_id: task.to_string() }
}
