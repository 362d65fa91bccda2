//! The standard gRPC health service, for load balancers and `grpc_health_probe`. It reports the same status
//! as `/readyz`.

use std::time::Duration;

use tokio::sync::watch;
use tokio_stream::StreamExt;
use tokio_stream::adapters::Map;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::probes;
use crate::jobtracker::JobTracker;

/// The empty name stands for the whole node. The others are the services that need a leader.
const SERVICES: [&str; 3] = ["", "raftsman.v1.JobService", "raftsman.v1.TaskTrackerService"];
/// Readiness is also polled, because no event signals that the node has fallen too far behind.
const LOOK_EVERY: Duration = Duration::from_secs(1);

pub(super) struct Readiness {
    tracker: JobTracker,
    /// The channel closes when the node stops, so that watchers do not delay the shutdown.
    seen: watch::Receiver<ServingStatus>,
}

pub(super) fn service(tracker: JobTracker) -> HealthServer<Readiness> {
    let (sender, seen) = watch::channel(look(&tracker));
    tokio::spawn(keep_true(tracker.clone(), sender));
    HealthServer::new(Readiness { tracker, seen })
}

type Told = fn(ServingStatus) -> Result<HealthCheckResponse, Status>;

#[tonic::async_trait]
impl Health for Readiness {
    type WatchStream = Map<WatchStream<ServingStatus>, Told>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        known(request.get_ref())?;
        tell(look(&self.tracker)).map(Response::new)
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        known(request.get_ref())?;
        Ok(Response::new(WatchStream::new(self.seen.clone()).map(tell as Told)))
    }
}

fn known(request: &HealthCheckRequest) -> Result<(), Status> {
    let is_known = SERVICES.contains(&request.service.as_str());
    is_known.then_some(()).ok_or_else(|| Status::not_found("service not registered"))
}

fn tell(status: ServingStatus) -> Result<HealthCheckResponse, Status> {
    Ok(HealthCheckResponse { status: status.into() })
}

fn look(tracker: &JobTracker) -> ServingStatus {
    match probes::why_not_ready(tracker) {
        None => ServingStatus::Serving,
        Some(_) => ServingStatus::NotServing,
    }
}

async fn keep_true(tracker: JobTracker, sender: watch::Sender<ServingStatus>) {
    let mut leadership = tracker.leadership();
    loop {
        let is_over = tracker.stopping().is_cancelled();
        let status = look(&tracker);
        sender.send_if_modified(|told| std::mem::replace(told, status) != status);
        if is_over {
            return;
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(LOOK_EVERY) => {}
            () = tracker.stopping().cancelled() => {}
        }
    }
}
