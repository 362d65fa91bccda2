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

/// HTTP libraries hide a reset that follows the response, so this test reads the frames itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http2_stream_is_not_reset_when_the_response_precedes_the_body() {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const SETTINGS: u8 = 4;
    const END_STREAM: u8 = 1;
    const END_HEADERS: u8 = 4;
    // `POST http://localhost/unknown`, encoded with HPACK's static table.
    const REQUEST: &[u8] = b"\x83\x86\x01\x09localhost\x04\x08/unknown";
    let frame = |kind, flags, stream, payload: &[u8]| {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let cluster = Cluster::with(1, |options| options.body_timeout = Duration::from_secs(3600)).await;
    let mut socket = TcpStream::connect(cluster.nodes[0].client_addr()).await.unwrap();
    socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    socket.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
    for stream in [1, 3, 5] {
        socket.write_all(&frame(HEADERS, END_HEADERS, stream, REQUEST)).await.unwrap();
        loop {
            let mut header = [0; 9];
            wait::within("a frame", socket.read_exact(&mut header)).await.unwrap();
            let [_, high, low, kind, flags, ..] = header;
            socket.read_exact(&mut vec![0; u16::from_be_bytes([high, low]).into()]).await.unwrap();
            assert_ne!(kind, RST_STREAM, "the server reset a stream");
            if (kind, flags) == (DATA, END_STREAM) {
                break;
            }
        }
        socket.write_all(&frame(DATA, END_STREAM, stream, b"late")).await.unwrap();
    }
    drop(socket);
    cluster.stop().await;
}
