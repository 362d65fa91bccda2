//! Tests that a TaskTracker keeps backing off while a JobTracker welcomes it with a lower term than it has
//! already seen.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use raftsman::protocol::pb;
use raftsman::protocol::pb::leadership_service_server::{LeadershipService, LeadershipServiceServer};
use raftsman::protocol::pb::task_tracker_service_server::{TaskTrackerService, TaskTrackerServiceServer};
use raftsman::tasktracker::TaskTracker;
use raftsman::{JobContext, JobResult, Payload};
use raftsman_test_kit::wait;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

type Reply<T> = Result<Response<T>, Status>;

#[derive(serde::Serialize, serde::Deserialize)]
struct Noop;

impl Payload for Noop {
    const KIND: &'static str = "noop";
}

/// A mock service that announces the leader at this address.
struct MockLeadership(String);

impl LeadershipService for MockLeadership {
    type SubscribeStream = BoxStream<'static, Result<pb::SubscribeResponse, Status>>;

    async fn subscribe(&self, _: Request<pb::SubscribeRequest>) -> Reply<Self::SubscribeStream> {
        let leader = Some(pb::JobTrackerAddress { client_address: self.0.clone(), ..Default::default() });
        let available = pb::subscribe_response::Leadership::Available(pb::Available { leader, term: 5 });
        let message = pb::SubscribeResponse { leadership: Some(available), ..Default::default() };
        Ok(Response::new(stream::iter([Ok(message)]).chain(stream::pending()).boxed()))
    }
}

/// A mock service that welcomes the first stream in term 5 and all later ones in term 1, like a cluster that
/// was recreated.
struct RecreatedCluster {
    is_first: AtomicBool,
    opened: mpsc::UnboundedSender<Instant>,
}

impl TaskTrackerService for RecreatedCluster {
    type SessionStream = BoxStream<'static, Result<pb::SessionResponse, Status>>;

    async fn session(&self, _: Request<Streaming<pb::SessionRequest>>) -> Reply<Self::SessionStream> {
        self.opened.send(Instant::now()).map_err(|_| Status::unavailable("the test has ended"))?;
        let term = if self.is_first.swap(false, Ordering::Relaxed) { 5 } else { 1 };
        let welcome = pb::Welcome { session_id: "1.0".into(), term, ..Default::default() };
        let message = Some(pb::session_response::Message::Welcome(welcome));
        Ok(Response::new(stream::iter([Ok(pb::SessionResponse { message })]).boxed()))
    }

    async fn poll(&self, _: Request<pb::PollRequest>) -> Reply<pb::PollResponse> {
        Err(Status::unimplemented("poll"))
    }

    async fn poll_many(&self, _: Request<pb::PollManyRequest>) -> Reply<pb::PollManyResponse> {
        Err(Status::unimplemented("poll_many"))
    }

    async fn report(&self, _: Request<pb::ReportRequest>) -> Reply<pb::ReportResponse> {
        Err(Status::unimplemented("report"))
    }

    async fn complete(&self, _: Request<pb::CompleteRequest>) -> Reply<pb::CompleteResponse> {
        Err(Status::unimplemented("complete"))
    }

    async fn r#return(&self, _: Request<pb::ReturnRequest>) -> Reply<pb::ReturnResponse> {
        Err(Status::unimplemented("return"))
    }

    async fn emit(&self, _: Request<pb::EmitRequest>) -> Reply<pb::EmitResponse> {
        Err(Status::unimplemented("emit"))
    }

    async fn read_inputs(&self, _: Request<pb::ReadInputsRequest>) -> Reply<pb::ReadInputsResponse> {
        Err(Status::unimplemented("read_inputs"))
    }

    async fn write_checkpoint(
        &self,
        _: Request<pb::WriteCheckpointRequest>,
    ) -> Reply<pb::WriteCheckpointResponse> {
        Err(Status::unimplemented("write_checkpoint"))
    }

    async fn read_checkpoints(
        &self,
        _: Request<pb::ReadCheckpointsRequest>,
    ) -> Reply<pb::ReadCheckpointsResponse> {
        Err(Status::unimplemented("read_checkpoints"))
    }
}

#[tokio::test]
async fn a_welcome_from_a_lower_term_does_not_reset_the_backoff() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("the listener is bound").to_string();
    let (opened, mut streams) = mpsc::unbounded_channel();
    let server = Server::builder()
        .add_service(LeadershipServiceServer::new(MockLeadership(address.clone())))
        .add_service(TaskTrackerServiceServer::new(RecreatedCluster { is_first: true.into(), opened }));
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener).with_nodelay(Some(true))));
    let data = tempfile::tempdir().expect("a temporary directory");
    let builder = TaskTracker::builder("trade").addresses(&address).data_dir(data.path());
    let builder = builder.register::<Noop, _>(|_: JobContext, _: Noop| async { JobResult::Ok(0) });
    let tracker = tokio::spawn(builder.run_until(std::future::pending()));

    let mut times = Vec::new();
    while times.len() < 14 {
        times.push(
            wait::within("the TaskTracker to reconnect", streams.recv()).await.expect("the server runs"),
        );
    }
    tracker.abort();
    // From the seventh failure on, each delay is at least 62 ms. A busy machine only makes the gaps longer.
    let gaps: Vec<Duration> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert!(gaps[8..].iter().all(|gap| *gap >= Duration::from_millis(60)), "{gaps:?}");
}
