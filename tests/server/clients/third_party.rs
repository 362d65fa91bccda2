//! Tests the behaviour that third-party clients rely on: messages fit gRPC's default limits, and an invalid
//! request gets an error that gives the reason.

use raftsman::protocol::json::PROTOCOL;
use raftsman::protocol::pb::job_client_service_client::JobClientServiceClient;
use raftsman::protocol::pb::listen_request::Message as ListenerMessage;
use raftsman::protocol::pb::session_request::Message as ClientMessage;
use raftsman::protocol::pb::session_response::Message as ServerMessage;
use raftsman::protocol::pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman::protocol::{Reason, RpcError, pb};
use raftsman_test_kit::wait;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, hello, job};

/// Reads a stream until it fails, and returns the field that the error names.
async fn field_in_final_error<T>(mut responses: Streaming<T>) -> String {
    loop {
        match wait::within("the stream to fail", responses.message()).await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the stream ended without a reason"),
            Err(status) => return invalid_field(status),
        }
    }
}

fn invalid_field(status: tonic::Status) -> String {
    let error = RpcError::from(status);
    assert_eq!(error.reason, Reason::InvalidArgument, "{error}");
    error.violations[0].field.to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_error_names_the_invalid_field_even_through_a_relay() {
    let cluster = Cluster::of(2).await;
    let completed =
        |result| Some(ClientMessage::Completed(pb::Completed { results: vec![result], free_slots: 1 }));
    let no_action = pb::ExecutionResult { execution: 7, ..Default::default() };
    let back_in_time = Some(prost_types::Duration { seconds: -1, nanos: 0 });
    let action = pb::Action::ExecuteLater.into();
    let too_early =
        pb::ExecutionResult { execution: 7, action, retry_after: back_in_time, ..Default::default() };
    let cases = [
        (completed(no_action), "completed.results[0].action"),
        (completed(too_early), "completed.results[0].retry_after"),
        (
            Some(ClientMessage::Samples(pb::Samples { samples: vec![pb::Sample::default()] })),
            "samples.minute",
        ),
        (Some(ClientMessage::Resize(pb::Resize { slots: 0 })), "resize.slots"),
        (Some(ClientMessage::Hello(hello("trade", 4))), "hello"),
        (None, "message"),
    ];
    for (node, (message, field)) in cases.into_iter().enumerate() {
        let greeting = pb::Hello { identity: format!("w{node}"), ..hello("trade", 4) };
        let mut tracker = RawTracker::open(cluster.channel(node % 2).await, greeting).await;
        assert!(matches!(tracker.next().await, ServerMessage::Welcome(_)));
        tracker.requests.send(pb::SessionRequest { message }).await.expect("the stream is open");
        assert_eq!(field_in_final_error(tracker.responses).await, field);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasktracker_without_a_start_number_is_rejected() {
    let cluster = Cluster::of(1).await;
    let invalid = pb::Hello { start_number: 0, ..hello("trade", 4) };
    let outgoing = tokio_stream::iter([pb::SessionRequest { message: Some(ClientMessage::Hello(invalid)) }]);
    let rejected = TaskTrackerServiceClient::new(cluster.channel(0).await).session(outgoing).await;
    assert_eq!(invalid_field(rejected.expect_err("the request is rejected")), "start_number");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listener_error_names_the_invalid_field() {
    let cluster = Cluster::of(1).await;
    let hello = || {
        let hello =
            pb::ListenHello { node_group: "shop".into(), identity: "listener".into(), ..Default::default() };
        Some(ListenerMessage::Hello(hello))
    };
    let acknowledged = Some(ListenerMessage::Heard(pb::FeedbackHeard { run_ids: vec!["x".into()] }));
    let failure = pb::FeedbackFailure { run_id: "y".into(), ..Default::default() };
    let failed = Some(ListenerMessage::Failed(pb::FeedbackFailed { failures: vec![failure] }));
    let cases =
        [(acknowledged, "heard.run_ids"), (failed, "failed.run_id"), (hello(), "hello"), (None, "message")];
    for (message, field) in cases {
        let (requests, outgoing) = mpsc::channel(2);
        for message in [hello(), message] {
            requests.send(pb::ListenRequest { message }).await.expect("the stream is open");
        }
        let mut client = JobClientServiceClient::new(cluster.channel(0).await);
        let responses =
            client.listen(ReceiverStream::new(outgoing)).await.expect("the stream opens").into_inner();
        assert_eq!(field_in_final_error(responses).await, field);
    }
    cluster.stop().await;
}

/// By default, a gRPC client fails the whole call or stream when a message exceeds 4 MiB.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_jobs_are_pushed_and_listed_within_the_default_message_limit() {
    let cluster = Cluster::of(1).await;
    let mut jobs = cluster.jobs(0).await;
    let large =
        |number: usize| pb::Job { payload: vec![7; 1 << 20].into(), ..job(&format!("large {number}")) };
    for number in 0..8 {
        let request = pb::SubmitRequest { jobs: vec![large(number)], idempotency: None };
        jobs.submit(request).await.expect("the job is accepted");
    }
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 8).await;
    let mut pushed = 0;
    while pushed < 8 {
        pushed += tracker.next_push().await.len();
    }

    let param = ("text".to_owned(), "x".repeat(60 << 10));
    let wordy = |number| pb::Job {
        node_group: "words".into(),
        params: [param.clone()].into(),
        ..job(&format!("wordy {number}"))
    };
    for first in [0, 50] {
        let request = pb::SubmitRequest { jobs: (first..first + 50).map(wordy).collect(), idempotency: None };
        jobs.submit(request).await.expect("the jobs are accepted");
    }
    let (mut listed, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = pb::ListJobsRequest {
            node_group: "words".into(),
            page_size: 1_000,
            page_token,
            ..Default::default()
        };
        let page = jobs.list_jobs(request).await.expect("a page is small enough").into_inner();
        listed.extend(page.jobs.into_iter().map(|job| job.job_id));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    let count = listed.len();
    listed.sort();
    listed.dedup();
    assert_eq!((count, listed.len()), (100, 100), "each job is on exactly one page");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reflection_names_every_service_and_gives_its_description() {
    let cluster = Cluster::of(1).await;
    let mut reflection = ServerReflectionClient::new(cluster.channel(0).await);
    let mut send = async |query| {
        let request = ServerReflectionRequest { host: String::new(), message_request: Some(query) };
        let responses = reflection
            .server_reflection_info(tokio_stream::once(request))
            .await
            .expect("the reflection service exists");
        responses
            .into_inner()
            .message()
            .await
            .expect("the node responds")
            .and_then(|response| response.message_response)
    };
    let listed = send(MessageRequest::ListServices(String::new())).await;
    let Some(MessageResponse::ListServicesResponse(listed)) = listed else { panic!("{listed:?}") };
    for service in PROTOCOL.services().filter(|service| service.full_name().starts_with("raftsman.v1.")) {
        let name = service.full_name();
        assert!(listed.service.iter().any(|listed| listed.name == name), "{name}");
        let described = send(MessageRequest::FileContainingSymbol(name.to_owned())).await;
        assert!(
            matches!(described, Some(MessageResponse::FileDescriptorResponse(_))),
            "{name}: {described:?}"
        );
    }
    cluster.stop().await;
}
