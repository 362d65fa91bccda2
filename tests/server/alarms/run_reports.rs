//! Tests that the reports of runs reach a webhook on loopback, without secrets and across a change of leader.

use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::StatusCode;
use raftsman::protocol::pb;
use raftsman::protocol::pb::session_request::Message;
use raftsman_test_kit::wait;
use serde_json::json;

use super::webhook::alarms;
use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job, message};
use crate::support::receivers::http_receiver;

const PASSWORD: &str = "correct-horse-battery";

/// Stores a target for `job_failed`, `run_failures` and, if it asks for them, reports.
pub(super) async fn set_target(
    cluster: &Cluster,
    name: &str,
    (format, url): (pb::TargetFormat, &str),
    reports: bool,
) {
    let rules = vec!["job_failed".into(), "run_failures".into()];
    let request = pb::SetTargetRequest {
        target: name.into(),
        format: format.into(),
        url: url.into(),
        route: Some(pb::TargetRoute { rules, reports, ..Default::default() }),
        ..Default::default()
    };
    alarms(cluster, cluster.leader().await).await.set_target(request).await.expect("the target is valid");
}

pub(super) fn reporting(task: &str) -> pb::Job {
    let notify = pb::NotifyPolicy { report_on: Some(pb::ReportOn::Output.into()), ..Default::default() };
    pb::Job {
        notify: Some(notify),
        secret_params: [("password".into(), PASSWORD.into())].into(),
        ..job(task)
    }
}

/// Submits a job, and lets its run print the lines and then succeed, or fail with an error that is not empty.
pub(super) async fn run(
    cluster: &Cluster,
    tracker: &mut RawTracker,
    job: pb::Job,
    lines: &[&str],
    error: &str,
) {
    let request = pb::SubmitRequest { jobs: vec![job], idempotency: None };
    cluster.jobs(cluster.leader().await).await.submit(request).await.expect("the job is accepted");
    let execution = tracker.next_push().await[0].execution;
    if !lines.is_empty() {
        let line = |(text, number): (&&str, u64)| pb::BizLogLine {
            number,
            text: (*text).into(),
            ..Default::default()
        };
        let executions =
            vec![pb::ExecutionLines { execution, lines: lines.iter().zip(1..).map(line).collect() }];
        tracker
            .requests
            .send(message(Message::BizLogs(pb::BizLogs { executions })))
            .await
            .expect("the session is open");
        while !matches!(tracker.next().await, pb::session_response::Message::BizLogsAck(_)) {}
    }
    let action = if error.is_empty() { pb::Action::ExecuteSuccess } else { pb::Action::ExecuteFailed };
    let result = pb::ExecutionResult {
        execution,
        action: action.into(),
        result: format!("the-result {PASSWORD}").into(),
        error: error.into(),
        ..Default::default()
    };
    let completed = pb::Completed { results: vec![result], free_slots: 4 };
    tracker.requests.send(message(Message::Completed(completed))).await.expect("the session is open");
    while !matches!(tracker.next().await, pb::session_response::Message::CompletedAck(_)) {}
}

pub(super) async fn targets(cluster: &Cluster, node: usize) -> Vec<pb::AlarmTarget> {
    let response = alarms(cluster, node).await.list_alarms(pb::ListAlarmsRequest::default()).await;
    response.expect("the alarms are listed").into_inner().targets
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn report_outlives_its_leader_has_no_secret_and_holds_back_no_alarm() {
    static TAKES_REPORTS: AtomicBool = AtomicBool::new(false);
    let cluster = Cluster::of(3).await;
    let first = cluster.leader().await;
    let (url, inbox) = http_receiver(|body| {
        let is_refused = body["state"] == "report" && !TAKES_REPORTS.load(Ordering::SeqCst);
        if is_refused { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }
    })
    .await;
    set_target(&cluster, "cron", (pb::TargetFormat::Webhook, &url), true).await;
    let (url, only_alarms) = http_receiver(|_| StatusCode::OK).await;
    set_target(&cluster, "ops", (pb::TargetFormat::Webhook, &url), false).await;

    let mut tracker = RawTracker::attach(cluster.channel(first).await, "trade", 4).await;
    run(&cluster, &mut tracker, reporting("silent"), &[], "").await;
    run(&cluster, &mut tracker, job("plain"), &["not asked for"], "").await;
    run(&cluster, &mut tracker, reporting("backup"), &[&format!("login {PASSWORD}"), "done"], "").await;
    let refused = inbox.wait_for("the report", |post| post.body["state"] == "report").await;
    run(&cluster, &mut tracker, job("broken"), &[], "disk full").await;
    for inbox in [&inbox, &only_alarms] {
        inbox.wait_for("the alarm", |post| post.body["state"] == "raised").await;
    }
    assert_eq!(targets(&cluster, first).await[0].queued_reports, 1);

    cluster.nodes[first].shutdown().await;
    TAKES_REPORTS.store(true, Ordering::SeqCst);
    let second = cluster.leader_among(&[0, 1, 2].map(|node| node != first)).await;
    let resent = inbox
        .wait_for("the next leader's report", |post| {
            post.body["state"] == "report" && post.body["node"] != refused.body["node"]
        })
        .await;
    let [report] = &resent.body["reports"].as_array().expect("a list")[..] else { panic!("{resent:?}") };
    assert_eq!(report["event_id"], refused.body["reports"][0]["event_id"]);
    assert_eq!((&report["task_id"], &report["outcome"]), (&json!("backup"), &json!("succeeded")));
    let text = resent.body.to_string();
    assert!(text.contains("login ") && report["log"][1] == "done", "{text}");
    assert!(!text.contains(PASSWORD) && !text.contains("the-result"), "{text}");
    wait::until_async("the queue to empty", async || targets(&cluster, second).await[0].queued_reports == 0)
        .await;
    assert!(only_alarms.all().iter().all(|post| post.body["rule"] == "run_failures"));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn report_of_an_empty_line_is_complete() {
    let cluster = Cluster::of(1).await;
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    set_target(&cluster, "cron", (pb::TargetFormat::Webhook, &url), true).await;
    let mut tracker = RawTracker::attach(cluster.channel(cluster.leader().await).await, "trade", 4).await;
    run(&cluster, &mut tracker, reporting("blank"), &[""], "").await;
    let post = inbox.wait_for("the report", |post| post.body["state"] == "report").await;
    let report = &post.body["reports"][0];
    assert_eq!((&report["log"], &report["log_incomplete"]), (&json!([""]), &json!(false)));
}
