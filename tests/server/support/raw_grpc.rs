//! A sample job and a TaskTracker for tests that use the gRPC protocol without the SDK.

use std::time::Duration;

use raftsman::protocol::pb;
use raftsman::protocol::pb::session_request::Message as ClientMessage;
use raftsman::protocol::pb::session_response::Message as ServerMessage;
use raftsman::protocol::pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman_test_kit::wait;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

/// A JobTracker closes a stream that has been silent for three heartbeat intervals.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// A TaskTracker that uses the session protocol directly, without the SDK.
pub(crate) struct RawTracker {
    pub(crate) requests: mpsc::Sender<pb::SessionRequest>,
    pub(crate) responses: Streaming<pb::SessionResponse>,
}

pub(crate) fn hello(group: &str, capacity: u32) -> pb::Hello {
    pb::Hello {
        node_group: group.into(),
        identity: "w1".into(),
        start_number: 7,
        capacity,
        ..pb::Hello::default()
    }
}

impl RawTracker {
    /// Opens a stream and sends the hello, without waiting for the welcome. Keepalives are sent until
    /// `requests` is dropped.
    pub(crate) async fn open(channel: Channel, hello: pb::Hello) -> RawTracker {
        let tracker = RawTracker::open_silent(channel, hello).await;
        let requests = tracker.requests.downgrade();
        tokio::spawn(async move {
            while let Some(requests) = requests.upgrade() {
                let keepalive = message(ClientMessage::Progress(pb::Progress::default()));
                if requests.send(keepalive).await.is_err() {
                    break;
                }
                drop(requests);
                tokio::time::sleep(KEEPALIVE_INTERVAL).await;
            }
        });
        tracker
    }

    /// Opens a stream like [`RawTracker::open`], but sends no keepalives.
    pub(crate) async fn open_silent(channel: Channel, hello: pb::Hello) -> RawTracker {
        let (requests, outgoing) = mpsc::channel(64);
        requests.send(message(ClientMessage::Hello(hello))).await.expect("the stream is open");
        let mut client = TaskTrackerServiceClient::new(channel);
        let responses = client.session(ReceiverStream::new(outgoing)).await.expect("a session").into_inner();
        RawTracker { requests, responses }
    }

    pub(crate) async fn attach(channel: Channel, group: &str, capacity: u32) -> RawTracker {
        let mut tracker = RawTracker::open(channel, hello(group, capacity)).await;
        let ServerMessage::Welcome(welcome) = tracker.next().await else { panic!("a welcome comes first") };
        assert!(welcome.term > 0);
        tracker
    }

    pub(crate) async fn next(&mut self) -> ServerMessage {
        let response = wait::within("a session message", self.responses.message())
            .await
            .expect("the stream is open")
            .expect("the stream continues");
        response.message.expect("the message is not empty")
    }

    pub(crate) async fn next_push(&mut self) -> Vec<pb::JobPush> {
        wait::within("a job", async {
            loop {
                if let ServerMessage::Push(push) = self.next().await {
                    return push.jobs;
                }
            }
        })
        .await
    }

    pub(crate) async fn complete(&mut self, execution: u64, result: &[u8]) -> pb::CompletedOutcome {
        let result = pb::ExecutionResult {
            execution,
            action: pb::Action::ExecuteSuccess.into(),
            result: result.to_vec().into(),
            ..pb::ExecutionResult::default()
        };
        let completed = pb::Completed { results: vec![result], free_slots: 1 };
        self.requests.send(message(ClientMessage::Completed(completed))).await.expect("the stream is open");
        wait::within("the acknowledgement", async {
            loop {
                if let ServerMessage::CompletedAck(ack) = self.next().await {
                    return ack.answers[0].outcome();
                }
            }
        })
        .await
    }
}

pub(crate) fn message(content: ClientMessage) -> pb::SessionRequest {
    pb::SessionRequest { message: Some(content) }
}

pub(crate) fn job(task: &str) -> pb::Job {
    pb::Job {
        task_id: task.into(),
        node_group: "trade".into(),
        kind: "echo".into(),
        payload: b"hi".to_vec().into(),
        ..pb::Job::default()
    }
}
