//! Tests the notification formats that receivers rely on.

use expect_test::expect;
use raftsman_domain::{AlarmId, RunId, Timestamp};
use raftsman_state_machine::schema::alarm::{AlarmReading, AlarmRow};

use super::*;

pub(in crate::alarm::delivery) fn notification(
    rule: AlarmRule,
    subject: &str,
    severity: AlarmSeverity,
    recovered: bool,
) -> Notification {
    let reading = AlarmReading { severity, value: 3, threshold: 1, text: format!("{subject} is bad") };
    let raised = Timestamp::from_millis(1_000);
    let row = AlarmRow::raise(None, AlarmId::from_u64(7 << 20), reading, raised);
    let row = if recovered { row.recover(Timestamp::from_millis(61_000), false).unwrap() } else { row };
    let event = if recovered { AlarmTransition::Recovered } else { AlarmTransition::Raised };
    let subject = AlarmSubject::new(subject).unwrap();
    let alarm = AlarmView {
        rule,
        subject,
        local: rule == AlarmRule::DiskLow,
        row,
        silenced_until: None,
        advice: None,
        open_failures: None,
        advised_job: None,
    };
    Notification::new(Arc::new(alarm), PendingNotification { transition: event, times: 0 })
}

/// Returns the notification of a failed job of the node group `reports`.
pub(in crate::alarm::delivery) fn job_failure(task: &str, error: &str, log: &[&str]) -> Notification {
    let mut failure =
        notification(AlarmRule::JobFailed, &format!("reports/{task}"), AlarmSeverity::Warning, false);
    let job = "42.0".parse().unwrap();
    Arc::make_mut(&mut failure.alarm).row.extension.job = Some(Box::new(AlarmJob {
        node_group: "reports".parse().unwrap(),
        task_id: task.parse().unwrap(),
        kind: "sh".parse().unwrap(),
        owner: Some("finance".parse().unwrap()),
        tags: vec!["nightly".parse().unwrap()],
        job,
        run: Some(RunId { job, number: 3 }),
        error: error.into(),
        notify_recovery: true,
    }));
    Arc::make_mut(&mut failure.alarm).advice =
        Some("retry the failed run with `raftsman job retry 42.0/3`".into());
    failure.log = log.iter().map(|line| (*line).to_owned()).collect();
    failure
}

pub(in crate::alarm::delivery) fn source() -> NotificationSource {
    NotificationSource {
        cluster: "c1".into(),
        node: "n1".into(),
        console_url: "https://console.example/".into(),
    }
}

#[test]
fn the_body_of_a_webhook_has_a_stable_shape() {
    let dead = notification(AlarmRule::DeadRun, "trade", AlarmSeverity::Warning, false);
    expect![[r#"{"version":1,"event_id":"c1/dead_run/trade/7.0/raised/0","dedup_key":"c1/dead_run/trade","state":"raised","repeated":0,"rule":"dead_run","subject":"trade","severity":"warning","text":"trade is bad","value":3,"threshold":1,"unit":"runs","raised_at":"1970-01-01T00:00:01.000Z","recovered_at":null,"scope":"cluster","cluster":"c1","node":"n1"}"#]]
        .assert_eq(&serde_json::to_string(&source().body(&dead)).unwrap());
    let disk = notification(AlarmRule::DiskLow, "n1", AlarmSeverity::Critical, true);
    expect![[r#"{"version":1,"event_id":"c1/disk_low/n1@n1/7.0/recovered/0","dedup_key":"c1/disk_low/n1@n1","state":"recovered","repeated":0,"rule":"disk_low","subject":"n1","severity":"critical","text":"the condition is no longer observed for n1","value":3,"threshold":1,"unit":"percent","raised_at":"1970-01-01T00:00:01.000Z","recovered_at":"1970-01-01T00:01:01.000Z","scope":"node","cluster":"c1","node":"n1"}"#]]
        .assert_eq(&serde_json::to_string(&source().body(&disk)).unwrap());
}

#[test]
fn mail_subject_names_most_severe_alarm_and_body_lists_all() {
    let notices = [
        notification(AlarmRule::DeadRun, "trade", AlarmSeverity::Warning, false),
        notification(AlarmRule::JobTrackerDown, "n2", AlarmSeverity::Critical, true),
        notification(AlarmRule::NoTaskTracker, "stock", AlarmSeverity::Critical, false),
    ];
    let (subject, text) = source().mail(&notices);
    assert_eq!(subject, "[raftsman] CRITICAL no_tasktracker stock and 2 more");
    expect![[r#"
        WARNING dead_run trade: trade is bad
            raised 1970-01-01T00:00:01.000Z
        RECOVERED jobtracker_down n2: the condition is no longer observed for n2
            raised 1970-01-01T00:00:01.000Z, recovered 1970-01-01T00:01:01.000Z
        CRITICAL no_tasktracker stock: stock is bad
            raised 1970-01-01T00:00:01.000Z

        Sent by JobTracker n1 of cluster c1.
    "#]]
    .assert_eq(&text);
    let (subject, _) = source().mail(&notices[1..2]);
    assert_eq!(subject, "[raftsman] RECOVERED jobtracker_down n2");
}

#[test]
fn a_mail_about_very_many_alarms_stays_readable() {
    let many = vec![notification(AlarmRule::DeadRun, "trade", AlarmSeverity::Warning, false); 250];
    let (subject, text) = source().mail(&many);
    assert_eq!(subject, "[raftsman] WARNING dead_run trade and 249 more");
    assert_eq!(text.matches("WARNING").count(), MAIL_LINES_MAX);
    assert!(text.contains("and 150 more: raftsman alarm list"), "{text}");
}

#[test]
fn message_about_a_job_has_its_owner_error_log_and_link() {
    let failure = job_failure("ledger", "exit status 3\nCRITICAL forged", &["connecting", "refused"]);
    expect![[r#"
        WARNING ledger: reports/ledger is bad
            error: exit status 3
            | CRITICAL forged
            last output:
            | connecting
            | refused
            https://console.example/jobs/42.0/runs/3
            retry the failed run with `raftsman job retry 42.0/3`
            raised 1970-01-01 00:00:01 UTC
            task ledger, node group reports, owner finance
            alarm job_failed reports/ledger, run 42.0/3

        Sent by JobTracker n1 of cluster c1.
    "#]]
    .assert_eq(&source().mail(std::slice::from_ref(&failure)).1);
    expect![[r#"{"node_group":"reports","task_id":"ledger","kind":"sh","owner":"finance","tags":["nightly"],"job_id":"42.0","run_id":"42.0/3","error":"exit status 3\nCRITICAL forged","log":["connecting","refused"],"url":"https://console.example/jobs/42.0?open=42.0%2F3"}"#]]
        .assert_eq(&serde_json::to_string(&source().body(&failure).job).unwrap());
}

#[test]
fn summary_counts_the_merged_occasions() {
    let summary = Notification {
        merged: 3,
        ..notification(AlarmRule::DeadRun, "trade", AlarmSeverity::Warning, false)
    };
    let body = serde_json::to_value(source().body(&summary)).unwrap();
    assert_eq!(body["merged"], 3);
    assert_eq!(
        body["text"],
        "trade is bad (3 earlier occasions of this alarm were merged into this notification)"
    );
}

#[test]
fn recovery_of_a_node_group_says_that_the_condition_is_over() {
    let over = notification(AlarmRule::NoTaskTracker, "stock", AlarmSeverity::Critical, true);
    assert_eq!(source().body(&over).text, "node group stock no longer waits for a TaskTracker");
}

#[test]
fn recovery_of_a_job_says_that_the_condition_is_over_and_gives_no_advice() {
    for rule in AlarmRule::ABOUT_JOBS {
        let mut late = job_failure("ledger", "", &[]);
        let alarm = Arc::make_mut(&mut late.alarm);
        (alarm.rule, alarm.row.recovered) = (rule, Some(Timestamp::from_millis(2_000)));
        assert_eq!(source().body(&late).text, "reports/ledger is bad", "{rule}");
        late.pending.transition = AlarmTransition::Recovered;
        let (sent, listed) = (source().body(&late).text, late.alarm.text());
        if matches!(rule, AlarmRule::JobFailed | AlarmRule::RunFailures) {
            assert!(!sent.contains("retry") && listed.contains("`raftsman job retry 42.0/3`"), "{rule}");
        } else {
            assert!(
                sent.starts_with("job ledger in node group reports ") && sent.contains("no longer"),
                "{sent}"
            );
            assert_eq!(listed, sent);
        }
    }
}
