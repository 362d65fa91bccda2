//! Tests that stalled request bodies time out and do not block other clients in the meantime.

use std::net::SocketAddr;
use std::time::Duration;

use raftsman_test_kit::wait;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::support::cluster::Cluster;
use crate::support::raw_http::{JSON, get, open};

const GRPC: &str = "content-type: application/grpc\r\n";

/// Opens a request and sends only the first byte of its body.
async fn stalled(address: SocketAddr, path: &str, media_type: &str) -> TcpStream {
    let mut socket =
        open(address, &format!("POST {path}"), &format!("{media_type}content-length: 4000\r\n"), b"").await;
    socket.write_all(&[0]).await.expect("the socket is writable");
    socket
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_body_times_out_on_every_kind_of_route() {
    let cluster = Cluster::with(1, |options| options.body_timeout = Duration::from_secs(1)).await;
    for (path, media_type, expected) in [
        ("/login", "", "HTTP/1.1 408"),
        ("/v1/jobs", JSON, "HTTP/1.1 408"),
        ("/-/job_add_cmd", "", "HTTP/1.1 408"),
        ("/raftsman.v1.JobService/Submit", GRPC, "grpc-status: 4\r\n"),
        ("/grpc.health.v1.Health/Check", GRPC, "grpc-status: 4\r\n"),
    ] {
        let mut socket = stalled(cluster.nodes[0].client_addr(), path, media_type).await;
        let mut response = String::new();
        wait::within("the connection to close", socket.read_to_string(&mut response))
            .await
            .expect("the response is text");
        assert!(response.contains(expected) && response.contains("not-applied"), "{path}: {response}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_body_that_trickles_times_out_too() {
    let cluster = Cluster::with(1, |options| options.body_timeout = Duration::from_secs(1)).await;
    let mut socket = stalled(cluster.nodes[0].client_addr(), "/login", "").await;
    let ended = async {
        // The loop sends one byte every 50 ms, so the body would be complete only after the deadline. It ends
        // with a response, or with a reset that the last byte causes.
        while timeout(Duration::from_millis(50), socket.read_u8()).await.is_err() {
            let _maybe_closed = socket.write_all(b"x").await;
        }
    };
    wait::within("the body to time out", ended).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn livez_responds_while_stalled_bodies_or_health_watches_hold_every_connection() {
    let cluster = Cluster::with(1, |options| {
        options.connections.max = 2;
        options.connections.head_timeout = Duration::from_secs(3600);
        options.body_timeout = Duration::from_secs(3600);
    });
    let cluster = cluster.await;
    let address = cluster.nodes[0].client_addr();
    let uploads = [stalled(address, "/login", "").await, stalled(address, "/v1/jobs", JSON).await];
    assert_eq!(get(address, "/livez").await.status, 200, "an upload is evicted");
    drop(uploads);
    let watch = async || open(address, "POST /grpc.health.v1.Health/Watch", GRPC, &[0; 5]).await;
    let watches = [watch().await, watch().await];
    assert_eq!(get(address, "/livez").await.status, 200, "a watch is evicted");
    drop(watches);
    cluster.stop().await;
}
