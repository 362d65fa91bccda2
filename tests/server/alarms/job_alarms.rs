//! Tests that failed and hung jobs reach a webhook on loopback, and which settings and silences apply to them.

use std::time::Duration;

use axum::http::StatusCode;
use raftsman::domain::{AlarmRule, AlarmSeverity, Millis};
use raftsman::jobtracker::alarm::AlarmOptions;
use raftsman::protocol::pb;
use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::pb::session_request::Message;
use raftsman_test_kit::wait;
use serde_json::Value;

use super::webhook::{SECRET, alarms, is_event, notify_webhook, webhook};
use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job, message};
use crate::support::raw_http::get_text;
use crate::support::receivers::{Inbox, Post, http_receiver};

/// One JobTracker that notifies a webhook.
struct Fixture {
    cluster: Cluster,
    received: Inbox<Value>,
    _secret: tempfile::NamedTempFile,
}

impl Fixture {
    async fn start(configure: fn(&mut AlarmOptions)) -> Fixture {
        let secret = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(secret.path(), SECRET).expect("the secret is written");
        let (url, received) = webhook(0).await;
        let cluster = Cluster::with(1, |options| {
            notify_webhook(options, &url, secret.path());
            configure(&mut options.alarms);
        })
        .await;
        cluster.leader().await;
        Fixture { cluster, received, _secret: secret }
    }

    async fn submit(&self, job: pb::Job) {
        let request = pb::SubmitRequest { jobs: vec![job], idempotency: None };
        self.cluster.jobs(0).await.submit(request).await.expect("the job is accepted");
    }

    async fn tasktracker(&self) -> RawTracker {
        RawTracker::attach(self.cluster.channel(0).await, "trade", 4).await
    }

    async fn pause(&self) {
        let request =
            pb::PauseGroupRequest { node_group: "trade".into(), by: "ann".into(), ..Default::default() };
        let mut nodes = NodeServiceClient::new(self.cluster.channel(0).await);
        nodes.pause_group(request).await.expect("the group is paused");
    }

    /// Stores the target `team` with a new receiver.
    async fn set_target(&self, status: fn(&Value) -> StatusCode) -> Inbox<Post> {
        let (url, inbox) = http_receiver(status).await;
        let target = pb::SetTargetRequest {
            target: "team".into(),
            format: pb::TargetFormat::Webhook.into(),
            url,
            route: Some(pb::TargetRoute { rules: vec!["job_failed".into()], ..Default::default() }),
            ..Default::default()
        };
        alarms(&self.cluster, 0).await.set_target(target).await.expect("the target is valid");
        inbox
    }

    /// Lets the job that has a raised alarm succeed, fail and succeed again.
    async fn flap(&self, tracker: &mut RawTracker) {
        let job = self.listed("job_failed").await[0].job.clone().expect("the alarm names the job").job_id;
        for fails in [false, true, false] {
            let target = Some(pb::trigger_request::Target::JobId(job.clone()));
            let request = pb::TriggerRequest { target, ..Default::default() };
            self.cluster.jobs(0).await.trigger(request).await.expect("the job exists");
            if fails {
                fail_next_run(tracker).await;
            } else {
                let execution = tracker.next_push().await[0].execution;
                tracker.complete(execution, b"").await;
            }
            wait::until_async("the result", async || self.listed("job_failed").await[0].raised == fails)
                .await;
        }
    }

    async fn queued(&self) -> u64 {
        let response = alarms(&self.cluster, 0).await.list_alarms(pb::ListAlarmsRequest::default()).await;
        let targets = response.expect("the alarms are listed").into_inner().targets;
        targets.iter().find(|target| target.name == "team").expect("the target is listed").queued
    }

    async fn notification(&self, rule: &str, state: &str) -> Value {
        self.received.wait_for(rule, |event| is_event(event, rule, state)).await
    }

    async fn listed(&self, rule: &str) -> Vec<pb::Alarm> {
        let request = pb::ListAlarmsRequest { rule: rule.into(), ..Default::default() };
        let response = alarms(&self.cluster, 0).await.list_alarms(request).await;
        response.expect("the alarms are listed").into_inner().alarms
    }
}

fn repeating(task: &str, seconds: i64) -> pb::Job {
    let interval = Some(prost_types::Duration { seconds, nanos: 0 });
    let schedule = pb::job::Schedule::Repeat(pb::RepeatSchedule { interval, ..Default::default() });
    pb::Job { schedule: Some(schedule), ..job(task) }
}

/// Fails the next run, and waits until its result is committed.
async fn fail_next_run(tracker: &mut RawTracker) {
    let result = pb::ExecutionResult {
        execution: tracker.next_push().await[0].execution,
        action: pb::Action::ExecuteFailed.into(),
        error: "disk full".into(),
        ..Default::default()
    };
    let completed = pb::Completed { results: vec![result], free_slots: 4 };
    tracker.requests.send(message(Message::Completed(completed))).await.expect("the session is open");
    while !matches!(tracker.next().await, pb::session_response::Message::CompletedAck(_)) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_periodic_job_notifies_by_name_with_the_configured_severity() {
    let fixture = Fixture::start(|alarms| {
        alarms.severities.insert(AlarmRule::JobFailed, AlarmSeverity::Critical);
    })
    .await;
    let mut tracker = fixture.tasktracker().await;
    fixture.submit(repeating("nightly", 3600)).await;
    fail_next_run(&mut tracker).await;
    let event = fixture.notification("job_failed", "raised").await;
    assert_eq!(event["subject"], "trade/nightly");
    assert_eq!(event["severity"], "critical");
    let run = event["job"]["run_id"].as_str().expect("the alarm names the run");
    let text = format!(
        "job nightly in node group trade failed: disk full; fix the cause, and retry it with `raftsman job retry {run} --if-safe`"
    );
    assert_eq!(event["text"], text);
    assert_eq!(fixture.listed("job_failed").await[0].text, text);
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hung_periodic_job_notifies_until_its_run_ends() {
    let fixture = Fixture::start(|alarms| alarms.thresholds.cron_lateness_max = Millis::new(100)).await;
    let mut tracker = fixture.tasktracker().await;
    fixture.submit(repeating("often", 1)).await;
    let execution = tracker.next_push().await[0].execution;
    assert_eq!(fixture.notification("job_slow", "raised").await["subject"], "trade/often");
    // The pause keeps the next run from starting and hanging too.
    fixture.pause().await;
    tracker.complete(execution, b"").await;
    fixture.notification("job_slow", "recovered").await;
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_run_silence_covers_failures_and_a_disabled_rule_is_not_listed() {
    let fixture = Fixture::start(|alarms| alarms.off.extend([AlarmRule::JobFailed])).await;
    let silence = pb::SilenceAlarmRequest {
        rule: "dead_run".into(),
        subject: "trade".into(),
        span: Some(prost_types::Duration { seconds: 3600, nanos: 0 }),
        by: "alice".into(),
        ..Default::default()
    };
    alarms(&fixture.cluster, 0).await.silence_alarm(silence).await.expect("the rule is silenced");
    let mut tracker = fixture.tasktracker().await;
    for job in [job("once"), repeating("nightly", 3600)] {
        fixture.submit(job).await;
        fail_next_run(&mut tracker).await;
    }
    assert!(fixture.listed("run_failures").await[0].silenced_until.is_some());
    assert!(fixture.listed("job_failed").await.is_empty());
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_group_raises_no_backlog_alarms() {
    let fixture = Fixture::start(|alarms| alarms.thresholds.backlog_age_max = Millis::new(10)).await;
    fixture.pause().await;
    fixture.submit(job("held")).await;
    // The other group's younger run shows that the rules have been evaluated.
    fixture.submit(pb::Job { node_group: "stock".into(), ..job("waiting") }).await;
    fixture.notification("backlog_age", "raised").await;
    let listed = fixture.listed("").await;
    assert!(listed.iter().all(|alarm| alarm.subject != "trade"), "{listed:?}");
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_delivers_a_failure_that_its_predecessor_could_not() {
    let cluster = Cluster::with(3, |options| options.alarms.evaluate_every = Duration::from_millis(50)).await;
    let first = cluster.leader().await;
    let (url, inbox) = http_receiver(|_| StatusCode::SERVICE_UNAVAILABLE).await;
    let target = pb::SetTargetRequest {
        target: "ops".into(),
        format: pb::TargetFormat::Webhook.into(),
        url,
        route: Some(pb::TargetRoute { rules: vec!["job_failed".into()], ..Default::default() }),
        ..Default::default()
    };
    alarms(&cluster, first).await.set_target(target).await.expect("the target is valid");
    let mut tracker = RawTracker::attach(cluster.channel(first).await, "trade", 4).await;
    let request = pb::SubmitRequest { jobs: vec![repeating("nightly", 3600)], idempotency: None };
    cluster.jobs(first).await.submit(request).await.expect("the job is accepted");
    fail_next_run(&mut tracker).await;
    let rejected = inbox.wait_for("the first leader's notification", |_| true).await.body;
    drop(tracker);

    cluster.nodes[first].shutdown().await;
    let sent =
        inbox.wait_for("the next leader's notification", |post| post.body["node"] != rejected["node"]).await;
    assert_eq!(sent.body["event_id"], rejected["event_id"]);
    assert_eq!(sent.body["job"]["task_id"], "nightly");
    assert_eq!(sent.body["job"]["error"], "disk full");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_during_an_outage_are_queued_and_then_sent_in_order() {
    let fixture = Fixture::start(|_| ()).await;
    let down = fixture.set_target(|_| StatusCode::SERVICE_UNAVAILABLE).await;
    let mut tracker = fixture.tasktracker().await;
    fixture.submit(repeating("nightly", 3600)).await;
    fail_next_run(&mut tracker).await;
    let first = down.wait_for("the first attempt", |_| true).await.body;
    fixture.flap(&mut tracker).await;
    assert_eq!(fixture.queued().await, 4);
    let (_, metrics) = get_text(fixture.cluster.nodes[0].client_addr(), "/metrics").await;
    assert!(metrics.contains("raftsman_alarm_notifications_queued{target=\"team\"} 4"), "{metrics}");

    let up = fixture.set_target(|_| StatusCode::OK).await;
    wait::until_async("the queue to drain", async || fixture.queued().await == 0).await;
    let events: Vec<Value> = up.all().into_iter().map(|post| post.body).collect();
    let states: Vec<&Value> = events.iter().map(|event| &event["state"]).collect();
    assert_eq!(states, ["raised", "recovered", "raised", "recovered"]);
    assert_eq!(events[0]["event_id"], first["event_id"]);
    assert_ne!(events[2]["job"]["run_id"], first["job"]["run_id"]);
    wait::until_async("the earlier occasion to be removed", async || {
        fixture.cluster.nodes[0].with_state(|machine| machine.tables().meta().extension.queued_alarms == 0)
    })
    .await;
    fixture.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notified_target_gets_its_recovery_after_the_job_flapped_in_a_silence() {
    let fixture = Fixture::start(|_| ()).await;
    let inbox = fixture.set_target(|_| StatusCode::OK).await;
    let mut tracker = fixture.tasktracker().await;
    fixture.submit(repeating("nightly", 3600)).await;
    fail_next_run(&mut tracker).await;
    wait::until_async("the notification to be recorded", async || fixture.queued().await == 0).await;
    let (rule, by) = ("job_failed".to_owned(), "ann".to_owned());
    let span = Some(prost_types::Duration { seconds: 3600, nanos: 0 });
    let silence = pb::SilenceAlarmRequest { rule: rule.clone(), span, by: by.clone(), ..Default::default() };
    let mut client = alarms(&fixture.cluster, 0).await;
    client.silence_alarm(silence).await.expect("the rule is silenced");
    fixture.flap(&mut tracker).await;
    assert_eq!((fixture.queued().await, inbox.all().len()), (1, 1));
    let end = pb::UnsilenceAlarmRequest { rule, by, ..Default::default() };
    client.unsilence_alarm(end).await.expect("the silence ends");
    let recovery = inbox.wait_for("the recovery", |post| post.body["state"] == "recovered").await;
    assert_eq!(recovery.body["raised_at"], inbox.all()[0].body["raised_at"]);
    fixture.cluster.stop().await;
}
