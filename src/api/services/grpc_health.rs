//! The standard gRPC health service, for load balancers and `grpc_health_probe`. It reports the same status
//! as `/readyz`, and that of the outboxes under a name of their own.

use std::time::Duration;

use raftsman_jobtracker::{JobTracker, OutboxOptions, OutboxState};
use tokio::sync::watch;
use tokio_stream::StreamExt;
use tokio_stream::adapters::Map;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::common::readiness;

/// The empty name stands for the whole node. The others are the services that need a leader.
const SERVICES: [&str; 6] = [
    "",
    "raftsman.v1.GateService",
    "raftsman.v1.JobService",
    "raftsman.v1.ScheduleService",
    "raftsman.v1.TaskTrackerService",
    "raftsman.v1.WorkflowService",
];
/// The name under which this service reports whether this node drains its outboxes, or could as the leader.
pub const OUTBOX_SERVICE: &str = "raftsman.outbox";
/// Readiness is also polled, because no event signals that the node has fallen too far behind.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Readiness {
    tracker: JobTracker,
    /// The channel closes when the node stops, so that watchers do not delay the shutdown.
    status: watch::Receiver<ServingStatus>,
}

pub(crate) fn service(tracker: JobTracker) -> HealthServer<Readiness> {
    let (sender, receiver) = watch::channel(serving_status(&tracker));
    tokio::spawn(publish_status(tracker.clone(), sender));
    HealthServer::new(Readiness { tracker, status: receiver })
}

type ToResponse = fn(ServingStatus) -> Result<HealthCheckResponse, Status>;

#[tonic::async_trait]
impl Health for Readiness {
    type WatchStream = Map<WatchStream<ServingStatus>, ToResponse>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if request.get_ref().service == OUTBOX_SERVICE {
            return to_response(outbox_status(&self.tracker)).map(Response::new);
        }
        check_service_name(request.get_ref())?;
        to_response(serving_status(&self.tracker)).map(Response::new)
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        check_service_name(request.get_ref())?;
        Ok(Response::new(WatchStream::new(self.status.clone()).map(to_response as ToResponse)))
    }
}

fn check_service_name(request: &HealthCheckRequest) -> Result<(), Status> {
    let is_known = SERVICES.contains(&request.service.as_str());
    is_known.then_some(()).ok_or_else(|| Status::not_found("service not registered"))
}

fn to_response(status: ServingStatus) -> Result<HealthCheckResponse, Status> {
    Ok(HealthCheckResponse { status: status.into() })
}

fn serving_status(tracker: &JobTracker) -> ServingStatus {
    match readiness::why_not_ready(tracker) {
        None => ServingStatus::Serving,
        Some(_) => ServingStatus::NotServing,
    }
}

/// Without a leader nothing is drained, so a node that is not ready fails too.
fn outbox_status(tracker: &JobTracker) -> ServingStatus {
    let is_healthy = |options: &OutboxOptions| {
        let statuses = tracker.outboxes().lock();
        statuses
            .get(&options.name)
            .is_some_and(|status| matches!(status.state, OutboxState::Draining | OutboxState::Standby))
    };
    match &tracker.options().outboxes[..] {
        [] => ServingStatus::Serving,
        outboxes if outboxes.iter().all(is_healthy) => serving_status(tracker),
        _ => ServingStatus::NotServing,
    }
}

async fn publish_status(tracker: JobTracker, sender: watch::Sender<ServingStatus>) {
    let mut leadership = tracker.leadership();
    loop {
        let is_stopping = tracker.stopping().is_cancelled();
        let status = serving_status(&tracker);
        sender.send_if_modified(|published| std::mem::replace(published, status) != status);
        if is_stopping {
            return;
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            () = tracker.stopping().cancelled() => {}
        }
    }
}
