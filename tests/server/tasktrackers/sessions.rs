//! Tests session streams that are superseded by a newer stream, are not read, or break.

use raftsman::jobtracker::SessionTimes;
use raftsman::protocol::pb;
use raftsman::protocol::pb::session_request::Message as ClientMessage;
use raftsman::protocol::pb::session_response::Message as ServerMessage;
use raftsman_test_kit::wait;
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, hello, message};

fn nth_stream(stream_number: u64) -> pb::Hello {
    pb::Hello { stream_number, ..hello("trade", 4) }
}

async fn heartbeat(tracker: &mut RawTracker, sequence: u64) {
    let beat = pb::Heartbeat { sequence, ..pb::Heartbeat::default() };
    tracker.requests.send(message(ClientMessage::Heartbeat(beat))).await.expect("the stream is open");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delayed_hello_does_not_replace_a_newer_stream() {
    let cluster = Cluster::of(1).await;
    let mut newer = RawTracker::open(cluster.channel(0).await, nth_stream(2)).await;
    assert!(matches!(newer.next().await, ServerMessage::Welcome(_)));
    let mut older = RawTracker::open(cluster.channel(0).await, nth_stream(1)).await;
    let ServerMessage::Refused(rejected) = older.next().await else { panic!("the older stream is rejected") };
    assert_eq!(rejected.reason, "STREAM_REPLACED");
    heartbeat(&mut newer, 1).await;
    assert_eq!(newer.next().await, ServerMessage::HeartbeatAck(pb::HeartbeatAck { sequence: 1 }));
    let mut newest = RawTracker::open(cluster.channel(0).await, nth_stream(3)).await;
    assert!(matches!(newest.next().await, ServerMessage::Welcome(_)));
    let ServerMessage::Refused(rejected) = newer.next().await else { panic!("the older stream ends") };
    assert_eq!(rejected.reason, "STREAM_REPLACED");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_stream_closes_before_its_session_expires_and_the_next_stream_resumes_it() {
    let cluster = Cluster::with(1, |options| options.sessions = SessionTimes::default()).await;
    let mut silent = RawTracker::open_silent(cluster.channel(0).await, nth_stream(1)).await;
    let ServerMessage::Welcome(first) = silent.next().await else { panic!("the welcome comes first") };
    let until_the_end = async { while let Ok(Some(_)) = silent.responses.message().await {} };
    wait::within("the stream to close", until_the_end).await;
    let again = pb::Hello { session_id: first.session_id.clone(), ..nth_stream(2) };
    let mut next = RawTracker::open(cluster.channel(0).await, again).await;
    let ServerMessage::Welcome(second) = next.next().await else { panic!("the welcome comes first") };
    assert_eq!(second.session_id, first.session_id);
    cluster.stop().await;
}

/// Connects with small flow control windows, so that unread responses soon fill the JobTracker's queue.
async fn small_window_channel(cluster: &Cluster) -> Channel {
    let address = format!("http://{}", cluster.nodes[0].client_addr());
    let endpoint = Channel::from_shared(address).expect("an address");
    let endpoint = endpoint.initial_stream_window_size(65_535).initial_connection_window_size(65_535);
    endpoint.connect().await.expect("the node accepts connections")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_that_is_not_read_is_closed() {
    let cluster = Cluster::of(1).await;
    let mut tracker = RawTracker::attach(small_window_channel(&cluster).await, "trade", 4).await;
    let action = pb::Action::ExecuteSuccess.into();
    let result = pb::ExecutionResult { execution: 1, action, ..pb::ExecutionResult::default() };
    let completed = pb::Completed { results: vec![result; 16], free_slots: 4 };
    // A request that was sent may still wait in a buffer, so no number of requests proves that the JobTracker's queue has
    // overflowed. Another process can take the identity only after the leader has dropped the stream.
    wait::until_async("the leader to drop the stream", async || {
        for _ in 0..500 {
            if tracker.requests.send(message(ClientMessage::Completed(completed.clone()))).await.is_err() {
                break;
            }
        }
        let other_process = pb::Hello { start_number: 8, ..hello("trade", 4) };
        match RawTracker::open_silent(cluster.channel(0).await, other_process).await.next().await {
            ServerMessage::Welcome(_) => true,
            ServerMessage::Refused(rejected) if rejected.reason == "IDENTITY_IN_USE" => false,
            other => panic!("unexpected response to a hello: {other:?}"),
        }
    })
    .await;
    // The responses in flight can still be read. Then the response stream ends, although the request stream
    // is open.
    let until_the_end = async { while let Ok(Some(_)) = tracker.responses.message().await {} };
    wait::within("the stream to close", until_the_end).await;
    cluster.stop().await;
}
