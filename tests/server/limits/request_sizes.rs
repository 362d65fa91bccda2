//! Tests every request limit with its largest valid and smallest invalid value, and checks how much memory a
//! rejection uses.

use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use raftsman::protocol::json::PROTOCOL;
use raftsman::protocol::{RpcError, pb};
use raftsman_test_kit::wait;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;

use crate::support::auth::cluster_with_auth;
use crate::support::child_process::Server;
use crate::support::http_client::http;
use crate::support::raw_http::{JSON, job, open};

const MIB: usize = 1 << 20;
const OK: &str = "OK";
const TOO_LARGE: &str = "REQUEST_TOO_LARGE";
const INVALID: &str = "INVALID_ARGUMENT";
const SUBMIT: &str = "/raftsman.v1.JobService/Submit";

async fn server() -> Server {
    Server::start(&[("RAFTSMAN_AUTH__MODE", "token")]).await
}

/// `OK`, or the reason of the error, or else the HTTP status. Paths with a dot in their first part are gRPC.
async fn send(server: &Server, token: &str, path: &str, body: Vec<u8>) -> String {
    let is_grpc = path.starts_with("/raftsman.") || path.starts_with("/grpc.");
    let media_type = if is_grpc { "application/grpc" } else { "application/json" };
    let request = http().post(format!("http://{}{path}", server.address)).header("content-type", media_type);
    let response = request.bearer_auth(token).body(body).send().await.expect("the node responds");
    if let Some(status) = tonic::Status::from_header_map(response.headers()) {
        return RpcError::from(status).reason.to_string();
    }
    let status = response.status();
    // The response may be an endless stream.
    if is_grpc && status.is_success() {
        return OK.into();
    }
    let body: Value =
        serde_json::from_slice(&response.bytes().await.expect("the body is readable")).unwrap_or_default();
    match body["error"]["details"][0]["reason"].as_str() {
        Some(reason) => reason.into(),
        None if status.is_success() => OK.into(),
        None => status.as_str().into(),
    }
}

fn frame(message: &[u8]) -> Vec<u8> {
    [&[0_u8][..], &u32::try_from(message.len()).expect("the length fits in 32 bits").to_be_bytes(), message]
        .concat()
}

/// One length-delimited protobuf field.
fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut bytes);
    encode_varint(content.len() as u64, &mut bytes);
    bytes.extend_from_slice(content);
    bytes
}

/// A message of exactly this size, which consists of one unknown field.
fn padding(bytes: usize) -> Vec<u8> {
    let overhead = field(1000, &vec![0; bytes - 8]).len() - (bytes - 8);
    let message = field(1000, &vec![0; bytes - overhead]);
    assert_eq!(message.len(), bytes);
    frame(&message)
}

fn repeated(item: &str, count: usize) -> String {
    let mut items = format!("{item},").repeat(count);
    items.pop();
    items
}

fn params(count: usize) -> String {
    (0..count).map(|number| format!(r#""{number:x}":"""#)).collect::<Vec<_>>().join(",")
}

fn calls() -> Vec<MethodDescriptor> {
    PROTOCOL.services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect()
}

fn grpc_path(call: &MethodDescriptor) -> String {
    format!("/{}/{}", call.parent_service().full_name(), call.name())
}

/// The path to every list and map in a message. A message that contains its own type is not followed into it.
fn lists(message: &MessageDescriptor) -> Vec<Vec<FieldDescriptor>> {
    let mut found = Vec::new();
    for field in message.fields() {
        if field.is_list() || field.is_map() {
            found.push(vec![field.clone()]);
        }
        let inner =
            field.kind().as_message().filter(|inner| *inner != message).map(lists).unwrap_or_default();
        found.extend(inner.into_iter().map(|path| [vec![field.clone()], path].concat()));
    }
    found
}

/// The limits in docs/reference/http-api.md.
fn items_max(list: &FieldDescriptor) -> usize {
    match (list.name(), list.kind()) {
        ("jobs", _) if list.parent_message().name() == "SubmitRequest" => 10_000,
        ("steps" | "may_spawn", _) if list.parent_message().name() == "Job" => 65_536,
        ("steps", _) if list.parent_message().name() == "Step" => 65_536,
        ("lines", _) => 65_536,
        (_, Kind::Message(_)) => 16_384,
        _ => 65_536,
    }
}

/// A message whose list at `path` has this many empty items.
fn protobuf_with(path: &[FieldDescriptor], count: usize) -> Vec<u8> {
    let (list, parents) = path.split_last().expect("a path is not empty");
    let items = match list.is_packed() {
        true => field(list.number(), &vec![0; count]),
        false => field(list.number(), &[]).repeat(count),
    };
    frame(&parents.iter().rev().fold(items, |inner, parent| field(parent.number(), &inner)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn every_list_of_every_call_has_a_count_limit() {
    let server = server().await;
    let mut tested = 0;
    for call in calls() {
        for path in lists(&call.input()) {
            let list = path.last().expect("a path is not empty");
            let (max, route) = (items_max(list), grpc_path(&call));
            let at_limit = send(&server, &server.token, &route, protobuf_with(&path, max)).await;
            assert_ne!(at_limit, TOO_LARGE, "{route} {}", list.full_name());
            let above = send(&server, &server.token, &route, protobuf_with(&path, max + 1)).await;
            assert_eq!(above, TOO_LARGE, "{route} {}", list.full_name());
            tested += 1;
        }
    }
    assert!(tested > 30, "only {tested} lists were found");
    assert!(server.peak_memory() < 1024 * MIB);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_largest_legal_input_passes_and_the_smallest_illegal_one_is_rejected() {
    let server = server().await;
    let with = |name: &str, value: Value| {
        let mut job = job("limit");
        job[name] = value;
        job.to_string().into_bytes()
    };
    let object =
        |count| serde_json::from_str::<Value>(&format!("{{{}}}", params(count))).expect("the JSON is valid");
    let ids = |count| vec!["999.0"; count];
    let text = |value: Value| value.to_string().into_bytes();
    let valid_job = |number: usize| crate::support::raw_grpc::job(&format!("g{number}"));
    let nested_groups = |depth| frame(&[[0x7b_u8].repeat(depth), [0x7c_u8].repeat(depth)].concat());
    type Body<'a> = &'a dyn Fn(usize) -> Vec<u8>;
    let limits: [(&str, usize, Body<'_>, [&str; 2]); 18] = [
        ("/v1/jobs", 256, &|n| with("task_id", "x".repeat(n).into()), [OK, INVALID]),
        ("/v1/jobs", MIB, &|n| with("payload", "x".repeat(n).into()), [OK, INVALID]),
        ("/v1/jobs", 128, &|n| with("params", object(n)), [OK, INVALID]),
        ("/v1/jobs", 64 << 10, &|n| with("params", json!({ "k": "v".repeat(n - 1) })), [OK, INVALID]),
        ("/v1/jobs", 16_384, &|n| with("params", object(n)), [INVALID, TOO_LARGE]),
        ("/v1/jobs/select", 1000, &|n| text(json!({ "job_ids": ids(n) })), [OK, INVALID]),
        ("/v1/jobs/select", 65_536, &|n| text(json!({ "job_ids": ids(n) })), [INVALID, TOO_LARGE]),
        ("/v1/jobs/batch", 12 * MIB, &|n| [&b"{}"[..], &vec![b' '; n - 2]].concat(), [OK, TOO_LARGE]),
        // The job and its payload take five bytes each for their tag and length at most.
        ("/v1/jobs", 4 * MIB - 10, &|n| text(json!({ "payload": "x".repeat(n) })), [INVALID, TOO_LARGE]),
        (
            "/v1/jobs/batch",
            10_000,
            &|n| text(json!({ "jobs": (0..n).map(|number| job(&format!("h{number}"))).collect::<Vec<_>>() })),
            [OK, TOO_LARGE],
        ),
        (
            SUBMIT,
            10_000,
            &|n| {
                frame(
                    &pb::SubmitRequest { jobs: (0..n).map(valid_job).collect(), ..Default::default() }
                        .encode_to_vec(),
                )
            },
            [OK, TOO_LARGE],
        ),
        (SUBMIT, 4 * MIB, &padding, [OK, TOO_LARGE]),
        (SUBMIT, 100, &nested_groups, [OK, INVALID]),
        ("/raftsman.v1.TaskTrackerService/Complete", 64 * MIB, &padding, [INVALID, TOO_LARGE]),
        ("/raftsman.v1.TaskTrackerService/Session", 64 * MIB, &padding, [INVALID, TOO_LARGE]),
        ("/grpc.health.v1.Health/Check", 4096, &padding, [OK, TOO_LARGE]),
        ("/login", 4096, &|n| vec![b'x'; n], ["UNAUTHENTICATED", "413"]),
        ("/-/status_check_cmd", 256 << 10, &|n| vec![b'x'; n], [OK, "413"]),
    ];
    for (path, limit, body, expected) in limits {
        let at_limit = send(&server, &server.token, path, body(limit)).await;
        let above = send(&server, &server.token, path, body(limit + 1)).await;
        assert_eq!([at_limit, above], expected, "{path} at {limit}");
    }
    assert!(server.peak_memory() < 1024 * MIB);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_reads_only_after_its_upload_receives_the_rejection() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let headers = format!("content-type: application/grpc\r\nauthorization: Bearer {admin}\r\n");
    // This is more than the socket buffers hold, so the upload ends only if the server reads it.
    let body = padding(64 * MIB + 1);
    for call in ["Complete", "Session"] {
        let line = format!("POST /raftsman.v1.TaskTrackerService/{call}");
        let response =
            crate::support::raw_http::send(cluster.nodes[0].client_addr(), &line, &headers, &body).await;
        assert!(response.head.contains("grpc-status: 11"), "{call}: {}", response.head);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_rejection_takes_at_most_three_times_the_request_plus_16_mib() {
    let batch = |jobs: String| format!(r#"{{"jobs":[{jobs}]}}"#).into_bytes();
    let empty_jobs = || batch(repeated("{}", 1_000_000));
    // Repeated occurrences of a singular message are merged into one list.
    let split_results = field(3, &field(1, &[]).repeat(10_000)).repeat(200);
    let cases = [
        ("/v1/jobs/batch", empty_jobs(), "UNAUTHENTICATED"),
        (
            "/v1/cluster/init",
            format!(r#"{{"addresses":[{}]}}"#, repeated(r#""""#, MIB)).into(),
            "UNAUTHENTICATED",
        ),
        ("/v1/jobs/batch", empty_jobs(), TOO_LARGE),
        (
            "/v1/jobs/batch",
            batch(repeated(&format!(r#"{{"params":{{{}}}}}"#, params(128)), 6_000)),
            TOO_LARGE,
        ),
        ("/v1/jobs", format!(r#"{{"params":{{{}}}}}"#, params(400_000)).into(), TOO_LARGE),
        ("/v1/jobs", format!(r#"{{"payload":"{}\n"}}"#, "x".repeat(11 * MIB)).into(), TOO_LARGE),
        ("/v1/jobs", format!(r#"{{"{}":1}}"#, "x".repeat(11 * MIB)).into(), INVALID),
        ("/v1/jobs", vec![b'['; 4 * MIB], INVALID),
        ("/v1/jobs/select", format!(r#"{{"job_ids":[{}]}}"#, repeated(r#""""#, 65_536)).into(), INVALID),
        (SUBMIT, frame(&field(1, &[]).repeat(2_000_000)), TOO_LARGE),
        ("/raftsman.v1.TaskTrackerService/Session", frame(&split_results), TOO_LARGE),
    ];
    for (number, (path, body, expected)) in cases.into_iter().enumerate() {
        // A new process each time: memory that an earlier case freed would hide the cost.
        let server = server().await;
        let token = if expected == "UNAUTHENTICATED" { "" } else { &server.token };
        let (before, size) = (server.peak_memory(), body.len());
        assert_eq!(send(&server, token, path, body).await, expected, "case {number}");
        let taken = server.peak_memory().saturating_sub(before);
        println!("case {number}, {path}: {} KiB took {} KiB", size >> 10, taken >> 10);
        assert!(taken <= 3 * size + 16 * MIB, "case {number}: {size} bytes took {taken}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_and_call_rejects_a_missing_token_before_its_body_arrives() {
    let (cluster, _) = cluster_with_auth(1).await;
    let document: Value =
        serde_json::from_str(include_str!("../../../docs/openapi.json")).expect("the JSON is valid");
    let mut requests = vec![("POST /-/job_add_cmd".to_owned(), JSON, "HTTP/1.1 401")];
    for (path, methods) in document["paths"].as_object().expect("the document has paths") {
        for method in methods.as_object().expect("a path has methods").keys() {
            let line = format!("{} {}", method.to_uppercase(), path.replace(['{', '}'], ""));
            requests.push((line, JSON, "HTTP/1.1 401"));
        }
    }
    let grpc =
        |call| (format!("POST {}", grpc_path(call)), "content-type: application/grpc\r\n", "grpc-status: 16");
    requests.extend(calls().iter().map(grpc));
    for (line, media_type, expected) in requests {
        let headers = format!("{media_type}content-length: 1000\r\n");
        let mut socket = open(cluster.nodes[0].client_addr(), &line, &headers, b"").await;
        let mut head = Vec::new();
        while !head.windows(4).any(|end| end == b"\r\n\r\n") {
            let read = wait::within("a response before the body is sent", socket.read_buf(&mut head)).await;
            assert!(read.expect("the node responds") > 0, "{line}");
        }
        let head = String::from_utf8_lossy(&head);
        assert!(head.contains(expected), "{line}: {head}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scoped_token_gets_the_same_errors_for_unreadable_requests() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let scope = json!({ "name": "shop", "role": "SUBMITTER", "node_groups": ["trade"] });
    let headers = format!(
        "{JSON}authorization: Bearer {}\r\n",
        crate::support::auth::create_token(&cluster, &admin, scope).await
    );
    let too_many = format!(r#"{{"jobs":[{}]}}"#, repeated("{}", 10_001));
    for (body, expected) in [("{", (400, INVALID)), (too_many.as_str(), (413, TOO_LARGE))] {
        let address = cluster.nodes[0].client_addr();
        let response =
            crate::support::raw_http::send(address, "POST /v1/jobs/batch", &headers, body.as_bytes()).await;
        assert_eq!(response.reason(), (expected.0, expected.1.into()));
    }
    cluster.stop().await;
}
