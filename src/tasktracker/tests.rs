//! Tests a TaskTracker against a fake cluster in the same process, over real sockets.

use std::sync::Mutex as StdMutex;

use pb::leadership_service_server::LeadershipServiceServer;
use pb::session_request::Message as ToCluster;
use pb::session_response::Message as FromCluster;
use pb::task_tracker_service_server::{TaskTrackerService, TaskTrackerServiceServer};
use raftsman_connection::testing::{FakeLeadership, FakeServer};
use raftsman_protocol::{RpcError, pb};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

#[cfg(feature = "cli")]
use super::context::StopSignal;
use super::*;

mod control;
mod workflow;

/// Returns a job context with its journal and its stop signal.
#[cfg(feature = "cli")]
pub(super) fn context() -> (JobContext, Arc<Journal>, Arc<StopSignal>) {
    context_with(&[("order-id", "77")])
}

#[cfg(feature = "cli")]
pub(super) fn context_with(params: &[(&str, &str)]) -> (JobContext, Arc<Journal>, Arc<StopSignal>) {
    let push = pb::JobPush {
        execution: 7 << 20,
        job_id: "5.0".into(),
        run_id: "5.0/1".into(),
        task_id: "t1".into(),
        kind: "k".into(),
        content_type: "text/plain".into(),
        params: params.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        attempt: 1,
        planned_time: Some(raftsman_protocol::timestamp(
            "2031-04-05T06:07:08.009Z".parse().expect("the timestamp is valid"),
        )),
        ..Default::default()
    };
    let journal = Arc::new(Journal::new(Arc::new(SystemClock), BizLogLevel::Debug));
    let stop = Arc::new(StopSignal::default());
    journal.open(raftsman_domain::ExecutionId::from_u64(push.execution));
    let link = WorkflowLink::in_memory("w1", Arc::default());
    let context = JobContext::new(Arc::new(push), Arc::clone(&stop), Arc::clone(&journal), None, link);
    (context, journal, stop)
}

/// The cluster's end of one session.
struct FakeSession {
    requests: Streaming<pb::SessionRequest>,
    responses: mpsc::Sender<Result<pb::SessionResponse, Status>>,
}

impl FakeSession {
    async fn send(&self, message: FromCluster) {
        self.responses
            .send(Ok(pb::SessionResponse { message: Some(message) }))
            .await
            .expect("the stream is open");
    }

    /// Returns the next message other than a heartbeat or samples, or `None` at the end of the stream.
    /// Heartbeats are acknowledged.
    async fn next(&mut self) -> Option<ToCluster> {
        loop {
            let next = tokio::time::timeout(Duration::from_secs(20), self.requests.message()).await;
            match next.expect("a message arrives within 20 s").ok()??.message? {
                ToCluster::Heartbeat(beat) => {
                    self.send(FromCluster::HeartbeatAck(pb::HeartbeatAck { sequence: beat.sequence })).await;
                }
                ToCluster::Samples(_) => {}
                message => return Some(message),
            }
        }
    }

    /// Returns the next result and skips other messages.
    async fn result(&mut self) -> pb::ExecutionResult {
        loop {
            if let ToCluster::Completed(completed) = self.next().await.expect("the stream is open") {
                return completed.results[0].clone();
            }
        }
    }

    async fn hello(&mut self) -> pb::Hello {
        match self.next().await {
            Some(ToCluster::Hello(hello)) => hello,
            other => panic!("a hello comes first, not {other:?}"),
        }
    }

    async fn welcome(&mut self, term: u64) {
        let stop_working_after = Some(prost_types::Duration { seconds: 1, nanos: 0 });
        let heartbeat_interval = Some(prost_types::Duration { seconds: 0, nanos: 50_000_000 });
        let welcome = pb::Welcome {
            session_id: "1.0".into(),
            term,
            heartbeat_interval,
            stop_working_after,
            limits: Some(current_limits()),
            ..Default::default()
        };
        self.send(FromCluster::Welcome(welcome)).await;
    }

    async fn push(&self, n: u64, term: u64, text: &str) {
        let payload = bytes::Bytes::from(format!("{text:?}"));
        let job = pb::JobPush {
            execution: n << 20,
            run_id: format!("{n}.0/0"),
            term,
            kind: "note".into(),
            payload,
            ..Default::default()
        };
        self.send(FromCluster::Push(pb::Push { jobs: vec![job] })).await;
    }

    async fn ack(&self, n: u64) {
        let result =
            pb::CompletedAnswer { execution: n << 20, outcome: pb::CompletedOutcome::Accepted.into() };
        self.send(FromCluster::CompletedAck(pb::CompletedAck { answers: vec![result] })).await;
    }
}

struct FakeTrackerService {
    sessions: mpsc::Sender<FakeSession>,
    /// If set, every session is rejected with this reason.
    rejection: Option<Reason>,
    calls: Arc<StdMutex<workflow::WorkflowCalls>>,
}

impl TaskTrackerService for FakeTrackerService {
    type SessionStream = ReceiverStream<Result<pb::SessionResponse, Status>>;
    async fn session(
        &self,
        request: Request<Streaming<pb::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        if let Some(reason) = self.rejection {
            return Err(RpcError::not_applied(reason, "not like this").into());
        }
        let (responses, stream) = mpsc::channel(64);
        let session = FakeSession { requests: request.into_inner(), responses };
        self.sessions.send(session).await.map_err(|_| Status::unavailable("the test is over"))?;
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn emit(&self, request: Request<pb::EmitRequest>) -> Result<Response<pb::EmitResponse>, Status> {
        let response = self.calls.lock().unwrap().emit(request.get_ref())?;
        Ok(Response::new(response))
    }

    async fn read_inputs(
        &self,
        request: Request<pb::ReadInputsRequest>,
    ) -> Result<Response<pb::ReadInputsResponse>, Status> {
        Ok(Response::new(workflow::inputs_page(&request.get_ref().page_token)))
    }

    async fn write_checkpoint(
        &self,
        _: Request<pb::WriteCheckpointRequest>,
    ) -> Result<Response<pb::WriteCheckpointResponse>, Status> {
        let response = self.calls.lock().unwrap().writes.pop_front().expect("the test expects this call")?;
        Ok(Response::new(response))
    }

    async fn read_checkpoints(
        &self,
        _: Request<pb::ReadCheckpointsRequest>,
    ) -> Result<Response<pb::ReadCheckpointsResponse>, Status> {
        Err(RpcError::not_applied(Reason::InvalidArgument, "the run has no checkpoints").into())
    }

    async fn poll(&self, _: Request<pb::PollRequest>) -> Result<Response<pb::PollResponse>, Status> {
        Err(Status::unimplemented("the SDK has a stream"))
    }

    async fn poll_many(
        &self,
        _: Request<pb::PollManyRequest>,
    ) -> Result<Response<pb::PollManyResponse>, Status> {
        Err(Status::unimplemented("the SDK has a stream"))
    }

    async fn report(&self, _: Request<pb::ReportRequest>) -> Result<Response<pb::ReportResponse>, Status> {
        Err(Status::unimplemented("the SDK has a stream"))
    }

    async fn complete(
        &self,
        _: Request<pb::CompleteRequest>,
    ) -> Result<Response<pb::CompleteResponse>, Status> {
        Err(Status::unimplemented("the SDK has a stream"))
    }

    async fn r#return(&self, _: Request<pb::ReturnRequest>) -> Result<Response<pb::ReturnResponse>, Status> {
        Err(Status::unimplemented("the SDK has a stream"))
    }
}

/// A fake JobTracker that serves the leadership and TaskTracker services.
struct FakeNode {
    server: FakeServer,
    leadership: FakeLeadership,
    sessions: mpsc::Receiver<FakeSession>,
    calls: Arc<StdMutex<workflow::WorkflowCalls>>,
}

impl FakeNode {
    async fn start() -> FakeNode {
        FakeNode::with(None).await
    }

    async fn with(rejection: Option<Reason>) -> FakeNode {
        let (sender, sessions) = mpsc::channel(8);
        let leadership = FakeLeadership::new();
        let leads = LeadershipServiceServer::new(leadership.clone());
        let calls = Arc::new(StdMutex::new(workflow::WorkflowCalls::default()));
        let tracks = TaskTrackerServiceServer::new(FakeTrackerService {
            sessions: sender,
            rejection,
            calls: Arc::clone(&calls),
        });
        let server =
            FakeServer::start(move |_| Server::builder().add_service(leads).add_service(tracks)).await;
        FakeNode { server, leadership, sessions, calls }
    }

    async fn session(&mut self) -> FakeSession {
        let next = tokio::time::timeout(Duration::from_secs(20), self.sessions.recv()).await;
        next.expect("a session opens within 20 s").expect("the server is running")
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Note(String);
impl Payload for Note {
    const KIND: &'static str = "note";
}

/// A TaskTracker whose jobs block until the test releases them.
struct Tracker {
    running: tokio::task::JoinHandle<Result<(), TaskTrackerError>>,
    shutdown: Option<oneshot::Sender<()>>,
    release: Arc<tokio::sync::Semaphore>,
    began: Arc<StdMutex<Vec<String>>>,
}

impl Tracker {
    fn start(
        nodes: &[&FakeNode],
        configure: impl FnOnce(TaskTrackerBuilder) -> TaskTrackerBuilder,
    ) -> Tracker {
        let release = Arc::new(tokio::sync::Semaphore::new(0));
        let began = Arc::new(StdMutex::new(Vec::new()));
        let (permits, names) = (Arc::clone(&release), Arc::clone(&began));
        let runner = move |context: JobContext, note: Note| {
            let permits = Arc::clone(&permits);
            names.lock().unwrap().push(note.0.clone());
            async move {
                context.biz_logger().info(format_args!("began {}", note.0));
                tokio::select! {
                    permit = permits.acquire() => permit?.forget(),
                    () = context.cancelled() => return Err(JobError::Cancelled.into()),
                }
                Ok(note.0)
            }
        };
        let addresses: Vec<String> = nodes.iter().map(|node| node.server.address.to_string()).collect();
        let builder =
            TaskTracker::builder("trade").addresses(addresses.join(",")).identity("w1").concurrency(2);
        let builder = configure(builder.register::<Note, _>(runner));
        let (shutdown, stopped) = oneshot::channel::<()>();
        let running = tokio::spawn(async move { builder.run_until(async { drop(stopped.await) }).await });
        Tracker { running, shutdown: Some(shutdown), release, began }
    }

    fn began(&self) -> Vec<String> {
        self.began.lock().unwrap().clone()
    }

    async fn ended(self) -> Result<(), TaskTrackerError> {
        let ended = tokio::time::timeout(Duration::from_secs(20), self.running).await;
        ended.expect("it ends within 20 s").expect("no panic")
    }
}

#[tokio::test]
async fn job_is_pushed_run_and_acknowledged_before_a_drain() {
    let mut node = FakeNode::start().await;
    node.leadership.announce(node.server.address, 1);
    let mut tracker = Tracker::start(&[&node], |builder| builder);
    let mut session = node.session().await;
    let hello = session.hello().await;
    assert_eq!((hello.identity.as_str(), hello.capacity, hello.kinds), ("w1", 2, vec!["note".to_owned()]));
    session.welcome(1).await;
    assert_eq!(session.next().await, Some(ToCluster::Pull(pb::Pull { free_slots: 2 })));
    tracker.release.add_permits(1);
    session.push(5, 1, "five").await;
    let Some(ToCluster::BizLogs(logs)) = session.next().await else { panic!("the line goes first") };
    assert_eq!(logs.executions[0].lines[0].text, "began five");
    let result = session.result().await;
    assert_eq!(
        (result.execution, result.action(), &result.result[..]),
        (5 << 20, pb::Action::ExecuteSuccess, &b"\"five\""[..])
    );
    session.ack(5).await;
    tracker.shutdown.take().unwrap().send(()).unwrap();
    assert!(matches!(session.next().await, Some(ToCluster::Leave(pb::Leave { done: false, .. }))));
    assert!(matches!(session.next().await, Some(ToCluster::Leave(pb::Leave { done: true, .. }))));
    assert_eq!(session.next().await, None);
    tracker.ended().await.expect("a drain is no error");
}

#[tokio::test]
async fn executions_survive_failover_and_are_reported_to_the_new_leader() {
    let (mut n1, mut n2) = (FakeNode::start().await, FakeNode::start().await);
    n1.leadership.announce(n1.server.address, 1);
    n2.leadership.announce(n1.server.address, 1);
    let tracker = Tracker::start(&[&n1, &n2], |builder| builder);
    let mut session = n1.session().await;
    let first = session.hello().await;
    session.welcome(1).await;
    session.push(5, 1, "five").await;
    session.push(6, 1, "six").await;
    tracker.release.add_permits(1);
    let done = session.result().await.execution;
    let runs = if done == 5 << 20 { 6 << 20 } else { 5 << 20 };
    drop(n1);
    n2.leadership.announce(n2.server.address, 2);
    // After a slow start, the TaskTracker may have asked n2 to relay before it connected to n1. Skip those
    // ended sessions.
    let (mut session, hello) = loop {
        let mut session = n2.session().await;
        let hello = session.hello().await;
        if !hello.session_id.is_empty() {
            break (session, hello);
        }
    };
    assert_eq!(hello.start_number, first.start_number);
    assert_eq!((hello.session_id.as_str(), hello.running, hello.owed), ("1.0", vec![runs], vec![done]));
    session.welcome(2).await;
    assert_eq!(session.result().await.execution, done, "unacknowledged results are resent");
    session.push(runs >> 20, 2, "again").await;
    session.push(done >> 20, 2, "again").await;
    assert_eq!(session.result().await.execution, done);
    tracker.release.add_permits(1);
    assert_eq!(session.result().await.execution, runs);
    let mut began = tracker.began();
    began.sort();
    assert_eq!(began, ["five", "six"], "nothing ran twice");
}

#[tokio::test]
async fn results_survive_the_process_in_the_failstore() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = FakeNode::start().await;
    node.leadership.announce(node.server.address, 1);
    let tracker = Tracker::start(&[&node], |builder| builder.data_dir(directory.path()));
    let mut session = node.session().await;
    let first = session.hello().await;
    session.welcome(1).await;
    tracker.release.add_permits(1);
    session.push(5, 1, "five").await;
    session.result().await;
    tracker.running.abort();
    assert!(tracker.running.await.is_err(), "the process is gone before the acknowledgement");
    let tracker = Tracker::start(&[&node], |builder| builder.data_dir(directory.path()));
    let mut session = node.session().await;
    let hello = session.hello().await;
    assert_eq!((hello.owed, hello.running.len()), (vec![5 << 20], 0));
    assert_ne!(hello.start_number, first.start_number);
    assert!(hello.process_number == first.process_number && (1..1 << 63).contains(&hello.process_number));
    session.welcome(1).await;
    assert_eq!(&session.result().await.result[..], b"\"five\"");
    drop(tracker);
}

#[tokio::test]
async fn unacknowledged_log_lines_survive_a_restart_with_their_result() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = FakeNode::start().await;
    node.leadership.announce(node.server.address, 1);
    let tracker = Tracker::start(&[&node], |builder| builder.data_dir(directory.path()));
    let mut session = node.session().await;
    session.hello().await;
    session.welcome(1).await;
    tracker.release.add_permits(1);
    session.push(5, 1, "five").await;
    session.result().await;
    tracker.running.abort();
    assert!(tracker.running.await.is_err(), "the process is gone before anything was acknowledged");
    let tracker = Tracker::start(&[&node], |builder| builder.data_dir(directory.path()));
    let mut session = node.session().await;
    assert_eq!(session.hello().await.owed, [5 << 20]);
    session.welcome(1).await;
    let Some(ToCluster::BizLogs(logs)) = session.next().await else { panic!("the lines go first") };
    let line = &logs.executions[0].lines[0];
    assert_eq!((logs.executions[0].execution, line.number, line.text.as_str()), (5 << 20, 1, "began five"));
    assert_eq!(session.result().await.execution, 5 << 20);
    session.ack(5).await;
    drop(tracker);
}

#[tokio::test]
async fn cut_off_tasktracker_stops_and_returns_its_executions() {
    let mut node = FakeNode::start().await;
    node.leadership.announce(node.server.address, 1);
    let tracker = Tracker::start(&[&node], |builder| builder);
    let mut session = node.session().await;
    session.hello().await;
    session.welcome(1).await;
    session.push(5, 1, "five").await;
    // From here on, heartbeats are not acknowledged although the stream stays open.
    loop {
        let message = session
            .requests
            .message()
            .await
            .expect("the stream is open")
            .expect("the stream has not ended")
            .message;
        if let Some(ToCluster::Returned(returned)) = message {
            assert_eq!(
                (returned.executions.as_slice(), returned.reason()),
                (&[5 << 20][..], pb::ReturnReason::Interrupted)
            );
            break;
        }
    }
    assert_eq!(tracker.began(), ["five"]);
}

#[tokio::test]
async fn permanent_rejection_stops_the_tasktracker() {
    let mut node = FakeNode::start().await;
    node.leadership.announce(node.server.address, 1);
    let tracker = Tracker::start(&[&node], |builder| builder);
    let mut session = node.session().await;
    session.hello().await;
    let reason = Reason::IdentityInUse.as_str().to_owned();
    session
        .send(FromCluster::Refused(pb::Refused { reason, message: "w1 lives".into(), ..Default::default() }))
        .await;
    let error = tracker.ended().await.expect_err("the tasktracker is rejected");
    assert_eq!(error.to_string(), "rejected by the cluster: w1 lives");
}

#[tokio::test]
async fn invalid_hello_is_not_retried() {
    let node = FakeNode::with(Some(Reason::InvalidArgument)).await;
    node.leadership.announce(node.server.address, 1);
    let error =
        Tracker::start(&[&node], |builder| builder).ended().await.expect_err("the tasktracker is rejected");
    assert!(
        matches!(error, TaskTrackerError::Refused { reason: Some(Reason::InvalidArgument), .. }),
        "{error:?}"
    );
}

#[tokio::test]
async fn hooks_are_called_on_leader_changes() {
    let node = FakeNode::start().await;
    let (on_available, mut leaders) = mpsc::channel(8);
    let on_unavailable = on_available.clone();
    let _tracker = Tracker::start(&[&node], |builder| {
        let builder = builder
            .on_available(move |leader| drop(on_available.try_send(format!("leader of {}", leader.term))));
        builder.on_unavailable(move || drop(on_unavailable.try_send("nobody".into())))
    });
    node.leadership.announce(node.server.address, 4);
    assert_eq!(leaders.recv().await.as_deref(), Some("leader of 4"));
    let unavailable = pb::subscribe_response::Leadership::Unavailable(pb::Unavailable { term: 5 });
    node.leadership
        .0
        .send_replace(pb::SubscribeResponse { leadership: Some(unavailable), ..Default::default() });
    assert_eq!(leaders.recv().await.as_deref(), Some("nobody"));
}

#[tokio::test]
async fn invalid_configuration_is_reported_at_start() {
    let invalid = async |builder: TaskTrackerBuilder| {
        builder.run_until(std::future::pending()).await.expect_err("the configuration is invalid").to_string()
    };
    let valid = || TaskTracker::builder("trade").register::<Note, _>(async |_: JobContext, _: Note| Ok(()));
    assert_eq!(invalid(valid().concurrency(0)).await, "concurrency: is 0; must be between 1 and 4096");
    assert!(
        invalid(valid().addresses("nowhere")).await.starts_with("addresses: \"nowhere\" is not an address")
    );
    assert!(invalid(valid().identity("a\nb")).await.starts_with("identity: contains"));
    assert!(invalid(TaskTracker::builder("")).await.starts_with("node_group: is empty"));
    assert!(invalid(TaskTracker::builder("trade")).await.starts_with("runners: are missing"));
}

#[test]
#[should_panic(expected = "two runners are registered for kind \"note\"")]
fn a_kind_that_is_registered_twice_panics_at_the_start() {
    let note = async |_: JobContext, _: Note| Ok(());
    let _ = TaskTracker::builder("trade").register::<Note, _>(note).register::<Note, _>(note);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_continue_while_a_runner_blocks_its_thread() {
    const HEARTBEATS: usize = 5;
    let mut node = FakeNode::start().await;
    node.leadership.announce(node.server.address, 1);
    let (release, released) = std::sync::mpsc::channel();
    let released = Arc::new(StdMutex::new(released));
    let runner = move |context: JobContext, note: Note| {
        let released = Arc::clone(&released);
        async move {
            // After the sleep, this thread is the one that has polled the sockets and timers.
            tokio::time::sleep(Duration::from_millis(10)).await;
            if note.0 == "logs" {
                context.biz_logger().info("calling a synchronous library");
            }
            released.lock().unwrap().recv_timeout(Duration::from_secs(10))?;
            JobResult::Ok(())
        }
    };
    let tracker = TaskTracker::builder("g").addresses(node.server.address.to_string()).register(runner);
    let _running = AbortOnDropHandle::new(tokio::spawn(tracker.run_until(std::future::pending())));
    let mut session = node.session().await;
    session.hello().await;
    let welcome = pb::Welcome {
        term: 1,
        heartbeat_interval: Some(prost_types::Duration { seconds: 0, nanos: 50_000_000 }),
        stop_working_after: Some(prost_types::Duration { seconds: 60, nanos: 0 }),
        limits: Some(current_limits()),
        ..Default::default()
    };
    session.send(FromCluster::Welcome(welcome)).await;
    for (number, note) in [(1, "is silent"), (2, "logs")] {
        session.push(number, 1, note).await;
        let mut heartbeats = 0;
        while heartbeats < HEARTBEATS {
            match session.requests.message().await.unwrap().unwrap().message.unwrap() {
                ToCluster::Heartbeat(beat) => {
                    heartbeats += 1;
                    session
                        .send(FromCluster::HeartbeatAck(pb::HeartbeatAck { sequence: beat.sequence }))
                        .await;
                }
                ToCluster::Completed(_) => {
                    panic!("heartbeats stopped while a runner that {note} was blocked")
                }
                _ => {}
            }
        }
        release.send(()).unwrap();
        assert_eq!(session.result().await.action(), pb::Action::ExecuteSuccess, "the runner that {note}");
        session.ack(number).await;
    }
}

fn current_limits() -> pb::SessionLimits {
    pb::SessionLimits { leader_level: raftsman_domain::level::NEWEST, ..Default::default() }
}
