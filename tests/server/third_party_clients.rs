//! Tests the behaviour that third-party clients rely on: messages fit gRPC's default limits, and an invalid
//! request gets an error that gives the reason.

use raftsman::protocol::json::PROTOCOL;
use raftsman::protocol::pb::job_client_service_client::JobClientServiceClient;
use raftsman::protocol::pb::listen_request::Message as Answered;
use raftsman::protocol::pb::session_request::Message as Said;
use raftsman::protocol::pb::session_response::Message as Heard;
use raftsman::protocol::pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman::protocol::{Reason, RpcError, pb};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::jobs::{RawTracker, hello, job};
use crate::support::cluster::Cluster;

/// The field that the end of a stream names.
async fn field_at_the_end<T>(mut hear: Streaming<T>) -> String {
    loop {
        match hear.message().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the stream ended without a reason"),
            Err(status) => return wrong_field(status),
        }
    }
}

fn wrong_field(status: tonic::Status) -> String {
    let fault = RpcError::from(status);
    assert_eq!(fault.reason, Reason::InvalidArgument, "{fault}");
    fault.violations[0].field.to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_ends_with_the_field_that_is_wrong_also_through_a_relay() {
    let cluster = Cluster::of(2).await;
    let completed = |result| Some(Said::Completed(pb::Completed { results: vec![result], free_slots: 1 }));
    let no_action = pb::ExecutionResult { execution: 7, ..Default::default() };
    let back_in_time = Some(prost_types::Duration { seconds: -1, nanos: 0 });
    let action = pb::Action::ExecuteLater.into();
    let too_early =
        pb::ExecutionResult { execution: 7, action, retry_after: back_in_time, ..Default::default() };
    let cases = [
        (completed(no_action), "completed.results[0].action"),
        (completed(too_early), "completed.results[0].retry_after"),
        (Some(Said::Samples(pb::Samples { samples: vec![pb::Sample::default()] })), "samples.minute"),
        (Some(Said::Resize(pb::Resize { slots: 0 })), "resize.slots"),
        (Some(Said::Hello(hello("trade", 4))), "hello"),
        (None, "message"),
    ];
    for (node, (message, field)) in cases.into_iter().enumerate() {
        let who = pb::Hello { identity: format!("w{node}"), ..hello("trade", 4) };
        let mut tracker = RawTracker::open(cluster.channel(node % 2).await, who).await;
        assert!(matches!(tracker.next().await, Heard::Welcome(_)));
        tracker.say.send(pb::SessionRequest { message }).await.expect("the stream is open");
        assert_eq!(field_at_the_end(tracker.hear).await, field);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tasktracker_that_drew_no_start_number_is_refused() {
    let cluster = Cluster::of(1).await;
    let nobody = pb::Hello { start_number: 0, ..hello("trade", 4) };
    let said = tokio_stream::iter([pb::SessionRequest { message: Some(Said::Hello(nobody)) }]);
    let refused = TaskTrackerServiceClient::new(cluster.channel(0).await).session(said).await;
    assert_eq!(wrong_field(refused.expect_err("it is refused")), "start_number");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listener_hears_which_of_its_answers_is_wrong() {
    let cluster = Cluster::of(1).await;
    let hello = || {
        let hello =
            pb::ListenHello { node_group: "shop".into(), identity: "ear".into(), ..Default::default() };
        Some(Answered::Hello(hello))
    };
    let heard = Some(Answered::Heard(pb::FeedbackHeard { run_ids: vec!["x".into()] }));
    let failure = pb::FeedbackFailure { run_id: "y".into(), ..Default::default() };
    let failed = Some(Answered::Failed(pb::FeedbackFailed { failures: vec![failure] }));
    let cases = [(heard, "heard.run_ids"), (failed, "failed.run_id"), (hello(), "hello"), (None, "message")];
    for (message, field) in cases {
        let (say, said) = mpsc::channel(2);
        for message in [hello(), message] {
            say.send(pb::ListenRequest { message }).await.expect("there is room");
        }
        let mut client = JobClientServiceClient::new(cluster.channel(0).await);
        let hear = client.listen(ReceiverStream::new(said)).await.expect("it listens").into_inner();
        assert_eq!(field_at_the_end(hear).await, field);
    }
    cluster.stop().await;
}

/// Their clients refuse a message of more than 4 MiB, and the stream or the call that brought it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_jobs_are_pushed_and_listed_in_messages_that_any_client_takes() {
    let cluster = Cluster::of(1).await;
    let mut jobs = cluster.jobs(0).await;
    let large =
        |number: usize| pb::Job { payload: vec![7; 1 << 20].into(), ..job(&format!("large {number}")) };
    for number in 0..8 {
        let request = pb::SubmitRequest { jobs: vec![large(number)], idempotency: None };
        jobs.submit(request).await.expect("it is accepted");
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
        jobs.submit(request).await.expect("they are accepted");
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
    assert_eq!((count, listed.len()), (100, 100), "each is on one page");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reflection_names_every_service_and_gives_its_description() {
    let cluster = Cluster::of(1).await;
    let mut reflection = ServerReflectionClient::new(cluster.channel(0).await);
    let mut ask = async |asked| {
        let request = ServerReflectionRequest { host: String::new(), message_request: Some(asked) };
        let answers =
            reflection.server_reflection_info(tokio_stream::once(request)).await.expect("it is there");
        answers.into_inner().message().await.expect("it answers").and_then(|answer| answer.message_response)
    };
    let listed = ask(MessageRequest::ListServices(String::new())).await;
    let Some(MessageResponse::ListServicesResponse(listed)) = listed else { panic!("{listed:?}") };
    for service in PROTOCOL.services().filter(|service| service.full_name().starts_with("raftsman.v1.")) {
        let name = service.full_name();
        assert!(listed.service.iter().any(|listed| listed.name == name), "{name}");
        let described = ask(MessageRequest::FileContainingSymbol(name.to_owned())).await;
        assert!(
            matches!(described, Some(MessageResponse::FileDescriptorResponse(_))),
            "{name}: {described:?}"
        );
    }
    cluster.stop().await;
}
