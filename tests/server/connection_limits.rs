//! Tests that the client port limits the number of connections and closes connections that send no request.

use std::time::Duration;

use raftsman::protocol::pb;
use raftsman::protocol::pb::leadership_service_client::LeadershipServiceClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::health_and_metrics::get;
use crate::support::cluster::Cluster;

async fn narrow(connections: usize, head: Duration) -> Cluster {
    let cluster = Cluster::with(1, |options| {
        options.connections.max = connections;
        options.connections.head_timeout = head;
    });
    cluster.await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_says_nothing_or_too_slowly_is_sent_away_and_others_get_the_place() {
    let cluster = narrow(2, Duration::from_millis(300)).await;
    let address = cluster.nodes[0].client_addr();
    let mut silent = TcpStream::connect(address).await.expect("it listens");
    let mut half = TcpStream::connect(address).await.expect("it listens");
    half.write_all(b"GET /livez HTTP/1.1\r\nhost: n1\r\n").await.expect("it takes bytes");
    // Both places are taken, so this one waits until the silent ones are gone.
    assert_eq!(get(address, "/livez").await.0, "HTTP/1.1 200 OK");
    let mut rest = Vec::new();
    for socket in [&mut silent, &mut half] {
        let ended = tokio::time::timeout(Duration::from_secs(60), socket.read_to_end(&mut rest)).await;
        // Closed, or reset since something was not read: gone in both cases.
        let _how = ended.expect("the connection is closed");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_connection_gives_its_place_to_who_comes_and_one_in_use_does_not() {
    let cluster = narrow(2, Duration::from_millis(300)).await;
    let address = cluster.nodes[0].client_addr();
    let mut leadership = LeadershipServiceClient::new(cluster.channel(0).await);
    let mut events = leadership.subscribe(pb::SubscribeRequest {}).await.expect("it answers").into_inner();
    let mut told = pb::SubscribeResponse::default();
    while !matches!(told.leadership, Some(pb::subscribe_response::Leadership::Available(_))) {
        told = events.message().await.expect("it goes on").expect("who leads");
    }
    let mut idle = TcpStream::connect(address).await.expect("it listens");
    idle.write_all(b"GET /livez HTTP/1.1\r\nhost: n1\r\n\r\n").await.expect("it takes bytes");
    let mut answer = [0; 15];
    idle.read_exact(&mut answer).await.expect("it answers");
    assert_eq!(&answer, b"HTTP/1.1 200 OK");
    assert_eq!(get(address, "/livez").await.0, "HTTP/1.1 200 OK", "the idle one makes room");
    let mut rest = Vec::new();
    let ended = tokio::time::timeout(Duration::from_secs(60), idle.read_to_end(&mut rest)).await;
    let _how = ended.expect("the connection is closed");
    let still = tokio::time::timeout(Duration::from_secs(1), events.message()).await;
    assert!(still.is_err(), "nothing has happened on the one in use: {still:?}");
    assert_eq!(cluster.nodes[0].client_connections().evictions(), 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_too_many_waits_for_a_place() {
    let cluster = narrow(1, Duration::from_secs(60)).await;
    let address = cluster.nodes[0].client_addr();
    let channel = cluster.channel(0).await;
    let mut jobs = raftsman::protocol::pb::job_service_client::JobServiceClient::new(channel);
    jobs.list_jobs(raftsman::protocol::pb::ListJobsRequest::default()).await.expect("it answers");
    let waits = tokio::spawn(get(address, "/livez"));
    jobs.list_jobs(raftsman::protocol::pb::ListJobsRequest::default()).await.expect("it still answers");
    assert!(!waits.is_finished(), "there is one place, and it is taken");
    drop(jobs);
    assert_eq!(waits.await.expect("it does not panic").0, "HTTP/1.1 200 OK");
    cluster.stop().await;
}
