//! Tests that the client port limits the number of connections and closes connections that send no request.

use std::time::Duration;

use futures_util::FutureExt as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::leadership_service_client::LeadershipServiceClient;
use raftsman_test_kit::wait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::cluster::Cluster;
use crate::support::raw_http::get_text;

async fn with_connection_limit(connections: usize, head: Duration) -> Cluster {
    let cluster = Cluster::with(1, |options| {
        options.connections.max = connections;
        options.connections.head_timeout = head;
    });
    cluster.await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_and_slow_connections_are_closed_to_admit_others() {
    let cluster = with_connection_limit(2, Duration::from_secs(2)).await;
    let address = cluster.nodes[0].client_addr();
    let mut silent = TcpStream::connect(address).await.expect("the node accepts connections");
    let mut partial = TcpStream::connect(address).await.expect("the node accepts connections");
    partial.write_all(b"GET /livez HTTP/1.1\r\nhost: n1\r\n").await.expect("the socket is writable");
    // The limit is reached, so this request waits until a stalled connection is closed.
    assert_eq!(get_text(address, "/livez").await.0, "HTTP/1.1 200 OK");
    let mut rest = Vec::new();
    for socket in [&mut silent, &mut partial] {
        // Unread input can turn the close into a reset.
        let _closed_or_reset = wait::within("the connection to close", socket.read_to_end(&mut rest)).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connection_is_evicted_and_an_active_one_is_not() {
    let cluster = with_connection_limit(2, Duration::from_secs(2)).await;
    let address = cluster.nodes[0].client_addr();
    let mut leadership = LeadershipServiceClient::new(cluster.channel(0).await);
    let mut events =
        leadership.subscribe(pb::SubscribeRequest {}).await.expect("the node responds").into_inner();
    let mut event = pb::SubscribeResponse::default();
    while !matches!(event.leadership, Some(pb::subscribe_response::Leadership::Available(_))) {
        event = wait::within("a leader", events.message())
            .await
            .expect("the stream continues")
            .expect("the leader is announced");
    }
    let mut idle = TcpStream::connect(address).await.expect("the node accepts connections");
    idle.write_all(b"GET /livez HTTP/1.1\r\nhost: n1\r\n\r\n").await.expect("the socket is writable");
    let mut response = [0; 15];
    wait::within("the response", idle.read_exact(&mut response)).await.expect("the node responds");
    assert_eq!(&response, b"HTTP/1.1 200 OK");
    assert_eq!(get_text(address, "/livez").await.0, "HTTP/1.1 200 OK", "the idle connection is evicted");
    let mut rest = Vec::new();
    let _closed_or_reset = wait::within("the connection to close", idle.read_to_end(&mut rest)).await;
    // A second call on the same connection gives an unwanted close or message time to arrive.
    leadership.subscribe(pb::SubscribeRequest {}).await.expect("the node responds");
    let unexpected = events.message().now_or_never();
    assert!(unexpected.is_none(), "the active stream was disturbed: {unexpected:?}");
    assert_eq!(cluster.nodes[0].client_connections().evictions(), 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_above_the_limit_waits_until_another_closes() {
    let cluster = with_connection_limit(1, Duration::from_secs(60)).await;
    let address = cluster.nodes[0].client_addr();
    let channel = cluster.channel(0).await;
    let mut jobs = raftsman::protocol::pb::job_service_client::JobServiceClient::new(channel);
    jobs.list_jobs(raftsman::protocol::pb::ListJobsRequest::default()).await.expect("the node responds");
    let waiting = tokio::spawn(get_text(address, "/livez"));
    jobs.list_jobs(raftsman::protocol::pb::ListJobsRequest::default())
        .await
        .expect("the node still responds");
    assert!(!waiting.is_finished(), "the only permitted connection is in use");
    drop(jobs);
    assert_eq!(waiting.await.expect("the task does not panic").0, "HTTP/1.1 200 OK");
    cluster.stop().await;
}
