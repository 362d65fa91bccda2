//! Tests which browser requests the client port allows, using the headers that browsers send, and the
//! response for unknown paths.

use std::net::SocketAddr;

use raftsman::protocol::pb;
use raftsman_test_kit::wait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::cluster::Cluster;

/// Sends a request and returns the status and the body of the response.
async fn send(address: SocketAddr, line: &str, headers: &str, body: &[u8]) -> (u16, String) {
    let mut socket = tokio::net::TcpStream::connect(address).await.expect("the node accepts connections");
    let length = format!("content-length: {}", body.len());
    let head = format!("{line} HTTP/1.1\n{headers}\nconnection: close\n{length}\n\n").replace('\n', "\r\n");
    socket.write_all(&[head.as_bytes(), body].concat()).await.expect("the socket is writable");
    let mut response = Vec::new();
    wait::within("the response", socket.read_to_end(&mut response)).await.expect("the node responds");
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    (status, body.to_owned())
}

const BROWSER: &str = "user-agent: Mozilla/5.0 (X11; Linux x86_64)\naccept-language: en-US,en;q=0.9";
const IMAGE: &str = "sec-fetch-site: cross-site\nsec-fetch-mode: no-cors\nsec-fetch-dest: image";
const ADD: &str =
    "/-/job_add_cmd?job=%7B%22taskId%22%3A%22t1%22%2C%22taskTrackerNodeGroup%22%3A%22trade%22%7D";
/// The request line of a gRPC submit.
const SUBMIT: &str = "POST /raftsman.v1.JobService/Submit";

fn submit() -> Vec<u8> {
    let request = pb::SubmitRequest { jobs: vec![crate::support::raw_grpc::job("t2")], idempotency: None };
    let message = prost::Message::encode_to_vec(&request);
    let length = u32::try_from(message.len()).expect("the message is short");
    [&[0], &length.to_be_bytes()[..], &message].concat()
}

async fn jobs(cluster: &Cluster) -> usize {
    let listed = cluster.jobs(0).await.list_jobs(pb::ListJobsRequest::default()).await;
    listed.expect("the jobs are listed").into_inner().jobs.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cross_site_browser_requests_are_rejected() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let same_host = format!("host: {address}\n{BROWSER}");
    let rebound = format!("host: evil.example:{}\n{BROWSER}", address.port());
    let origin = format!("origin: http://evil.example:{}", address.port());
    for (line, headers) in [
        (format!("GET {ADD}"), format!("{same_host}\n{IMAGE}")),
        // Over plain HTTP to another host, a browser sends only these headers for an image.
        (format!("GET {ADD}"), same_host.clone()),
        (format!("POST {ADD}"), format!("{same_host}\norigin: https://evil.example")),
        (format!("GET {ADD}"), rebound.clone()),
        (format!("POST {ADD}"), format!("{rebound}\n{origin}")),
        (SUBMIT.into(), format!("{same_host}\norigin: https://evil.example\ncontent-type: text/plain")),
        (SUBMIT.into(), format!("{rebound}\n{origin}\ncontent-type: application/grpc")),
        ("GET /metrics".into(), format!("{same_host}\n{IMAGE}")),
        ("GET /livez".into(), rebound.clone()),
        ("GET /readyz".into(), rebound.clone()),
        ("GET /version".into(), format!("{same_host}\norigin: null")),
        ("GET /nothing".into(), rebound.clone()),
        ("POST /grpc.health.v1.Health/Check".into(), format!("{rebound}\n{origin}")),
    ] {
        let (status, body) = send(address, &line, &headers, &submit()).await;
        assert_eq!(status, 403, "{line}\n{headers}\n{body}");
        assert!(body.starts_with("rejected: "), "{body}");
    }
    assert_eq!(jobs(&cluster).await, 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn programs_may_use_any_host_name_and_browsers_may_navigate_to_known_ones() {
    let cluster = Cluster::with(1, |options| options.hosts = vec!["jobs.example.org".into()]).await;
    let address = cluster.nodes[0].client_addr();
    let program = "host: n7.prod.example.org\nuser-agent: curl/8.5.0\naccept: */*";
    assert_eq!(send(address, &format!("GET {ADD}"), program, b"").await.0, 200);
    let called = format!("{program}\ncontent-type: application/grpc\nte: trailers");
    assert_eq!(send(address, SUBMIT, &called, &submit()).await.0, 200);
    assert_eq!(jobs(&cluster).await, 2);
    let typed = "sec-fetch-site: none\nsec-fetch-mode: navigate\nsec-fetch-dest: document";
    for headers in [
        format!("host: {address}\n{BROWSER}\n{typed}"),
        format!("host: {address}\n{BROWSER}"),
        format!("host: jobs.example.org\n{BROWSER}"),
        format!("host: n1:5870\n{BROWSER}"),
    ] {
        let (status, body) = send(address, "GET /metrics", &headers, b"").await;
        assert_eq!((status, body.contains("raftsman_")), (200, true), "{headers}");
    }
    // A gRPC client may use the name of a load balancer. tonic sends the origin as `:authority`.
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}")).expect("an address");
    let endpoint = endpoint.origin("http://balancer.example.org".parse().expect("a URI"));
    let channel = endpoint.connect().await.expect("the node accepts connections");
    let mut client = pb::job_service_client::JobServiceClient::new(channel);
    client.list_jobs(pb::ListJobsRequest::default()).await.expect("any host name is accepted");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_path_lists_the_available_routes() {
    let cluster = Cluster::uninitialised(1).await;
    let address = cluster.nodes[0].client_addr();
    let send =
        async |line: &str, headers: &str| send(address, line, &format!("host: n1\n{headers}"), b"").await;
    let (status, page) = send("GET /", "accept: */*").await;
    assert!(status == 200 && page.starts_with("<!doctype html>"), "the console: {page}");
    for path in ["/metric", "/v2/jobs", "/-/job_ad_cmd", "/raftsman.v9.JobService/Submit"] {
        let (status, body) = send(&format!("GET {path}"), "accept: */*").await;
        assert_eq!(status, 404, "{path}");
        assert!(body.contains("/metrics") && body.contains("/-/COMMAND"), "{body}");
    }
    assert_eq!(send("POST /metrics", "accept: */*").await.0, 405);
    assert_eq!(send("DELETE /-/job_add_cmd", "accept: */*").await.0, 405);
    assert_eq!(send("GET /raftsman.v1.JobService/Submit", "accept: */*").await.0, 405);
    assert_eq!(send(SUBMIT, "content-type: application/json").await.0, 415);
    // gRPC reports errors in trailers, even for an unknown service.
    assert_eq!(send("POST /raftsman.v9.JobService/Submit", "content-type: application/grpc").await.0, 200);
    cluster.stop().await;
}
