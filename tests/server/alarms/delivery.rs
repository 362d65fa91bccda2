//! Tests alarm notifications against a real webhook and a real mail server on loopback.

use std::time::Duration;

use raftsman::domain::{Clock as _, Millis, SystemClock};
use raftsman::jobtracker::NodeOptions;
use raftsman::jobtracker::alarm::{AlarmOptions, MailOptions, MailSecurity};
use raftsman::protocol::{RpcError, pb};
use raftsman_test_kit::wait;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::webhook::{SECRET, alarms, is_event, notify_webhook, quick_alarms, webhook};
use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job};
use crate::support::raw_http::get_text;
use crate::support::receivers::Inbox;

/// Starts an SMTP server that accepts every email.
async fn mail_server() -> (u16, Inbox<String>) {
    let received = Inbox::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("the listener is bound").port();
    let all = received.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(mail_session(socket, all.clone()));
        }
    });
    (port, received)
}

async fn mail_session(socket: TcpStream, received: Inbox<String>) {
    let mut socket = BufReader::new(socket);
    socket.write_all(b"220 mail.example ready\r\n").await.expect("the client reads");
    let (mut line, mut mail) = (String::new(), None::<String>);
    loop {
        line.clear();
        if socket.read_line(&mut line).await.unwrap_or(0) == 0 {
            return;
        }
        if let Some(text) = &mut mail {
            if line != ".\r\n" {
                text.push_str(&line);
                continue;
            }
            received.add(mail.take().expect("an email is being received"));
        }
        let response: &[u8] = match line.split_whitespace().next().unwrap_or_default().to_uppercase().as_str()
        {
            // Some servers end the reply with a blank line, at which the mail library must not panic.
            "EHLO" => b"250-mail.example\r\n250-8BITMIME\r\n250  \r\n",
            "DATA" => {
                mail = Some(String::new());
                b"354 go on\r\n"
            }
            "QUIT" => b"221 bye\r\n",
            _ => b"250 ok\r\n",
        };
        if socket.write_all(response).await.is_err() {
            return;
        }
    }
}

/// Waits until the state machine has recorded a notification for this rule.
async fn wait_until_notified(cluster: &Cluster, node: usize, rule: &str) {
    let mut client = alarms(cluster, node).await;
    wait::until_async("the notification to be recorded", async || {
        let request = pb::ListAlarmsRequest { rule: rule.to_owned(), ..pb::ListAlarmsRequest::default() };
        let response = client.list_alarms(request).await.expect("the node responds").into_inner();
        response.alarms.iter().any(|alarm| !alarm.told.is_empty())
    })
    .await;
}

async fn submit(cluster: &Cluster, node: usize) {
    let request = pb::SubmitRequest { jobs: vec![job("t1")], idempotency: None };
    cluster.jobs(node).await.submit(request).await.expect("the job is accepted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhook_receives_an_alarm_and_its_recovery_once_across_a_leader_change() {
    let secret = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(secret.path(), SECRET).expect("the file is writable");
    let (url, received) = webhook(2).await;
    let cluster = Cluster::with(3, |options| notify_webhook(options, &url, secret.path())).await;
    let first = cluster.leader().await;
    submit(&cluster, first).await;
    let raised = received.wait_for("the alarm", |event| is_event(event, "no_tasktracker", "raised")).await;
    assert_eq!((raised["subject"].as_str(), raised["scope"].as_str()), (Some("trade"), Some("cluster")));
    wait_until_notified(&cluster, first, "no_tasktracker").await;

    cluster.nodes[first].shutdown().await;
    let second = cluster.leader_among(&[0, 1, 2].map(|n| n != first)).await;
    let down = received
        .wait_for("the next leader's alarm", |event| is_event(event, "jobtracker_down", "raised"))
        .await;
    assert_eq!(down["subject"], cluster.nodes[first].name());

    let tracker = RawTracker::attach(cluster.channel(second).await, "trade", 4).await;
    let recovered =
        received.wait_for("the recovery", |event| is_event(event, "no_tasktracker", "recovered")).await;
    assert_eq!(recovered["dedup_key"], raised["dedup_key"]);
    assert_eq!(recovered["raised_at"], raised["raised_at"], "both leaders report the same alarm");
    let all = received.all();
    let times = |state| all.iter().filter(|event| is_event(event, "no_tasktracker", state)).count();
    assert_eq!((times("raised"), times("recovered")), (1, 1), "{all:#?}");
    drop(tracker);

    // Without a majority, the last node can raise only local alarms.
    cluster.nodes[second].shutdown().await;
    let node_alarm =
        received.wait_for("the last node's alarm", |event| is_event(event, "no_leader", "raised")).await;
    assert_eq!(node_alarm["scope"], "node");
    let last = (0..3).find(|node| ![first, second].contains(node)).expect("the cluster has three nodes");
    let request = pb::ListAlarmsRequest {
        consistency: pb::Consistency::Stale.into(),
        raised_only: true,
        ..pb::ListAlarmsRequest::default()
    };
    let response = alarms(&cluster, last)
        .await
        .list_alarms(request)
        .await
        .expect("a stale read needs no leader")
        .into_inner();
    let local = response.alarms.iter().find(|alarm| alarm.rule == "no_leader").expect("the alarm is listed");
    assert_eq!(local.local_to, cluster.nodes[last].name());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alarm_and_its_recovery_each_send_one_email() {
    let (port, received) = mail_server().await;
    let mail = MailOptions {
        host: "127.0.0.1".into(),
        port,
        security: MailSecurity::Plain,
        user: String::new(),
        password_file: "".into(),
        from: "Raftsman <raftsman@example.com>".into(),
        to: vec!["ops@example.com".into(), "boss@example.com".into()],
        batch: Duration::from_millis(100),
        timeout: wait::TIMEOUT,
    };
    let cluster = Cluster::with(1, |options| {
        options.alarms = AlarmOptions { mail: Some(mail.clone()), ..quick_alarms() }
    })
    .await;
    submit(&cluster, cluster.leader().await).await;
    let begins = |mail: &String| mail.contains("Subject: [raftsman] CRITICAL no_tasktracker trade");
    let mail = received.wait_for("the alarm email", begins).await;
    assert!(mail.contains("To: ops@example.com, boss@example.com"), "{mail}");
    for header in ["Message-ID: <", "MIME-Version: 1.0", "charset=utf-8"] {
        assert!(mail.contains(header), "{header} in {mail}");
    }
    assert!(mail.contains("CRITICAL no_tasktracker trade: node group trade has 1 ready runs"), "{mail}");
    let _tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let ends = |mail: &String| mail.contains("Subject: [raftsman] RECOVERED no_tasktracker trade");
    received.wait_for("the recovery email", ends).await;
    assert_eq!(received.all().len(), 2);
    let tested = alarms(&cluster, 0)
        .await
        .test_target(pb::TestTargetRequest { target: "mail".into(), ..Default::default() })
        .await;
    assert!(tested.expect("the target is tested").into_inner().delivered);
    received.wait_for("the test email", |mail| mail.contains("Subject: [raftsman] test")).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silenced_alarm_is_listed_and_delivered_when_the_silence_ends() {
    check_silence("no_tasktracker", "trade").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raised_alarm_is_delivered_when_the_silence_of_all_alarms_ends() {
    check_silence("all", "").await;
}

async fn check_silence(rule: &str, subject: &str) {
    let secret = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(secret.path(), SECRET).expect("the file is writable");
    let (url, received) = webhook(0).await;
    let cluster = Cluster::with(1, |options| notify_webhook(options, &url, secret.path())).await;
    cluster.leader().await;
    let mut client = alarms(&cluster, 0).await;
    let silence = pb::SilenceAlarmRequest {
        rule: rule.into(),
        subject: subject.into(),
        span: Some(prost_types::Duration { seconds: 3600, nanos: 0 }),
        by: "alice".into(),
        ..Default::default()
    };
    client.silence_alarm(silence).await.expect("the alarm is silenced");
    submit(&cluster, 0).await;
    let mut list = async || {
        client.list_alarms(pb::ListAlarmsRequest::default()).await.expect("the node responds").into_inner()
    };
    let listed = wait::until_async("the alarm to be listed", async || {
        Some(list().await).filter(|listed| !listed.alarms.is_empty())
    })
    .await;
    let (alarm, silence) = (&listed.alarms[0], &listed.silences[0]);
    assert_eq!(
        (alarm.rule.as_str(), alarm.raised, alarm.silenced_until),
        ("no_tasktracker", true, silence.until_time)
    );
    assert_eq!((silence.by.as_str(), listed.targets[0].sent), ("alice", 0));
    let (_, metrics) = get_text(cluster.nodes[0].client_addr(), "/metrics").await;
    assert!(metrics.contains("raftsman_alarm_raised{rule=\"no_tasktracker\"} 1"), "{metrics}");
    let unsilence = pb::UnsilenceAlarmRequest {
        rule: rule.into(),
        subject: subject.into(),
        by: "alice".into(),
        ..Default::default()
    };
    client.unsilence_alarm(unsilence).await.expect("the silence is removed");
    received.wait_for("the alarm", |event| is_event(event, "no_tasktracker", "raised")).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_alarm_request_names_its_fields() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let mut client = alarms(&cluster, 0).await;
    let invalid = pb::SilenceAlarmRequest {
        rule: "backlog".into(),
        subject: "a\nb".into(),
        span: Some(prost_types::Duration { seconds: 91 * 24 * 3600, nanos: 0 }),
        by: String::new(),
        ..Default::default()
    };
    let error = RpcError::from(client.silence_alarm(invalid).await.expect_err("the request is rejected"));
    let fields: Vec<&str> = error.violations.iter().map(|violation| violation.field.as_ref()).collect();
    assert_eq!(fields, ["rule", "subject", "by", "span"]);
    let unknown =
        client.test_target(pb::TestTargetRequest { target: "ops".into(), ..Default::default() }).await;
    let error = RpcError::from(unknown.expect_err("the request is rejected"));
    assert_eq!(error.violations[0].field, "target");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retried_test_notification_is_sent_once() {
    let secret = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(secret.path(), SECRET).expect("the file is writable");
    let (url, received) = webhook(0).await;
    let cluster = Cluster::with(1, |options| notify_webhook(options, &url, secret.path())).await;
    let mut client = alarms(&cluster, 0).await;
    let mut test = async |id: &str| {
        let idempotency = Some(pb::Idempotency { request_id: id.into(), ..Default::default() });
        let request = pb::TestTargetRequest { target: "ops".into(), idempotency };
        client.test_target(request).await.expect("the target exists").into_inner().delivered
    };
    assert!(test("a").await && test("a").await);
    assert_eq!(received.all().len(), 1);
    assert!(test("b").await);
    assert_eq!(received.all().len(), 2);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uninitialised_node_timestamps_alarms_with_its_own_clock() {
    let full = |_, options| NodeOptions { disk_free_min_percent: 100, alarms: quick_alarms(), ..options };
    let cluster = Cluster::uninitialised_with(1, full).await;
    let raised = wait::until_async("a local alarm", async || {
        cluster.nodes[0].local_alarms(&[]).first().map(|alarm| alarm.row.raised)
    })
    .await;
    let age = SystemClock.wall().since(raised);
    assert!(age <= Millis::from_secs(wait::TIMEOUT.as_secs()), "the alarm is reported as {age:?} old");
    cluster.stop().await;
}
