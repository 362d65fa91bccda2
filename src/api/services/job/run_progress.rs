//! Adds the reported progress to runs. Only the leader's memory holds it, and it is newer than the progress of a run's last
//! checkpoint.

use std::collections::BTreeMap;

use raftsman_domain::{ExecutionId, Identity};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::progress::ProgressReport;
use raftsman_protocol::pb;
use raftsman_protocol::pb::job_service_client::JobServiceClient;
use raftsman_protocol::pb::schedule_service_client::ScheduleServiceClient;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::forwarding::leader_router::LeaderRouter;
use crate::forwarding::peer_calls::{is_forwarded, with_message};

/// Sets the progress of an executing run, if its TaskTracker's stream is connected to this node.
pub(crate) fn add(tracker: &JobTracker, run: Option<&mut pb::Run>) {
    let Some(run) = run.filter(|run| can_report(run)) else { return };
    let Some(attempt) = run.attempts.last() else { return };
    let Ok(identity) = Identity::new(attempt.tasktracker.as_str()) else { return };
    let reported = tracker.progress().of(ExecutionId::from_u64(attempt.execution), &identity);
    if let Some(ProgressReport { done, total, message }) = reported {
        (run.progress, run.progress_message) = (Some(pb::RunProgress { done, total }), message);
    }
}

/// On a follower, repeats a read at the leader if `response` has an executing run, and copies the progress from there. The
/// response stays as it is if the leader does not respond.
pub(crate) async fn add_from_leader<R: ReadOfRuns>(
    router: &LeaderRouter,
    request: &Request<R>,
    response: &mut R::Response,
) {
    if is_forwarded(request) || !R::runs(response).any(|run| can_report(run)) {
        return;
    }
    let Some(message) = request.get_ref().for_leader() else { return };
    let Some(mut current) = router.ask(with_message(request, message), R::send).await else { return };
    let execution = |run: &pb::Run| run.attempts.last().map(|attempt| attempt.execution);
    let reported = R::runs(&mut current).filter_map(|run| {
        Some((execution(run)?, (run.progress?, std::mem::take(&mut run.progress_message))))
    });
    let mut reported = BTreeMap::from_iter(reported);
    for run in R::runs(response).filter(|run| can_report(run)) {
        if let Some((units, message)) = execution(run).and_then(|it| reported.remove(&it)) {
            (run.progress, run.progress_message) = (Some(units), message);
        }
    }
}

fn can_report(run: &pb::Run) -> bool {
    run.state() == pb::RunState::Executing && !run.has_steps
}

/// The request of a read whose response has runs.
pub(crate) trait ReadOfRuns: Sized {
    type Response;

    /// Returns the same read without any wait, or `None` if the caller wants only this node's state.
    fn for_leader(&self) -> Option<Self>;

    fn send(
        leader: Channel,
        request: Request<Self>,
    ) -> impl Future<Output = Result<Response<Self::Response>, Status>> + Send;

    fn runs(response: &mut Self::Response) -> impl Iterator<Item = &mut pb::Run>;
}

const STALE: i32 = pb::Consistency::Stale as i32;

macro_rules! read_of_runs {
    ($request:ident, $response:ident, $client:ident::$call:ident, |$it:ident| $for_leader:expr, $runs:expr) => {
        impl ReadOfRuns for pb::$request {
            type Response = pb::$response;

            fn for_leader(&self) -> Option<Self> {
                let $it = self;
                $for_leader
            }

            async fn send(
                leader: Channel,
                request: Request<Self>,
            ) -> Result<Response<pb::$response>, Status> {
                $client::new(leader).$call(request).await
            }

            fn runs($it: &mut pb::$response) -> impl Iterator<Item = &mut pb::Run> {
                $runs
            }
        }
    };
}

read_of_runs!(
    GetJobRequest,
    GetJobResponse,
    JobServiceClient::get_job,
    |it| (it.consistency != STALE).then(|| Self {
        consistency: STALE,
        wait: None,
        payload_bytes_max: Some(0),
        ..it.clone()
    }),
    it.job.iter_mut().filter_map(|job| job.run.as_mut())
);
read_of_runs!(
    WaitRequest,
    WaitResponse,
    JobServiceClient::wait,
    |it| Some(Self { timeout: Some(Default::default()), ..it.clone() }),
    it.run.iter_mut()
);
read_of_runs!(
    ListRunsRequest,
    ListRunsResponse,
    JobServiceClient::list_runs,
    |it| (it.consistency != STALE).then(|| Self { consistency: STALE, ..it.clone() }),
    it.runs.iter_mut()
);
read_of_runs!(
    ListJobsRequest,
    ListJobsResponse,
    JobServiceClient::list_jobs,
    |it| (it.consistency != STALE).then(|| Self { consistency: STALE, ..it.clone() }),
    it.jobs.iter_mut().filter_map(|job| job.run.as_mut())
);
read_of_runs!(
    ListSchedulesRequest,
    ListSchedulesResponse,
    ScheduleServiceClient::list_schedules,
    |it| (it.consistency != STALE).then(|| Self { consistency: STALE, ..it.clone() }),
    it.schedules.iter_mut().filter_map(|schedule| schedule.job.as_mut()?.run.as_mut())
);
