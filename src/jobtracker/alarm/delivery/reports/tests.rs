//! Tests the pace and the texts of reports.

use anyhow::anyhow;
use expect_test::expect;
use raftsman_domain::Timestamp;
use raftsman_state_machine::schema::row::FinalState;

use super::super::chat::Chat;
use super::super::notification::tests::{job_failure, source};
use super::*;

fn report(task: &str, lines: &[String]) -> Report {
    let job = *job_failure(task, "", &[]).alarm.row.extension.job.clone().unwrap();
    let queued = RunReport {
        run: job.run.unwrap(),
        job,
        is_periodic: true,
        final_state: FinalState::Succeeded,
        ended: Timestamp::from_millis(1_000),
        has_output: !lines.is_empty(),
        dropped: 0,
    };
    Report { queued: Arc::new(queued), output: Tail { lines: lines.to_vec(), is_partial: false } }
}

#[expect(clippy::disallowed_methods, reason = "the tests only need an arbitrary starting point")]
fn any_instant() -> Instant {
    Instant::now()
}

#[test]
fn email_has_the_output_and_says_what_is_missing() {
    let mut late = report("vacuum", &[]);
    let queued = Arc::make_mut(&mut late.queued);
    (queued.has_output, queued.dropped, queued.final_state) = (true, 2, FinalState::Dead);
    let (subject, text) = text::mail(&source(), &[report("backup", &["CRITICAL forged".into()]), late]);
    assert_eq!(subject, "[raftsman] REPORT job backup in node group reports succeeded, and 1 more");
    expect![[r#"
        REPORT job backup in node group reports succeeded
            https://console.example/jobs/42.0/runs/3
            ended 1970-01-01T00:00:01.000Z
            output:
            | CRITICAL forged
        REPORT job vacuum in node group reports failed
            https://console.example/jobs/42.0/runs/3
            ended 1970-01-01T00:00:01.000Z
            2 earlier reports were dropped, because the queue was full
            the log has no text, or is no longer retained

        Sent by JobTracker n1 of cluster c1.
    "#]]
    .assert_eq(&text);
}

#[test]
fn chat_message_keeps_the_last_lines_and_counts_only_the_reports_that_it_has() {
    let lines = Vec::from_iter((0..LINES_MAX).map(|n| format!("line{n}. {}", "坏".repeat(80))));
    let short = vec![report("short", &["done".into()]); BATCH_MAX];
    for chat in [Chat::Slack, Chat::WeCom, Chat::Teams, Chat::Discord, Chat::Telegram] {
        let (count, post) = text::chat(chat, &source(), &[report("long", &lines), short[0].clone()]);
        assert!(count == 1 && chat.fits(&post.text), "{chat:?}");
        assert!(post.text.contains("part of the output") && post.text.contains("line49."), "{}", post.text);
        let (count, post) = text::chat(chat, &source(), &short);
        assert!(count > 1 && chat.fits(&post.text), "{chat:?}");
        assert_eq!(post.text.matches("| done").count(), count, "{chat:?}");
    }
}

#[test]
fn alarms_and_reports_together_stay_within_the_rate_limit_of_each_service() {
    let limits =
        [(Chat::Teams, 25, 300), (Chat::Telegram, 20, 60), (Chat::Discord, 30, 60), (Chat::WeCom, 20, 60)];
    for (chat, limit, seconds) in limits {
        let (start, mut pace, mut reports) = (any_instant(), Pace::default(), 0);
        for now in (0..seconds).map(|second| start + Duration::from_secs(second)) {
            reports += u64::from(pace.is_due(now) && pace.record(1, None, chat.interval(), now));
        }
        assert!(reports > 0 && reports + seconds.div_ceil(chat.interval().as_secs()) <= limit, "{chat:?}");
    }
}

#[test]
fn failed_report_holds_alarms_back_only_if_the_receiver_asks_for_a_pause() {
    let interval = Chat::Teams.interval();
    assert_eq!(alarm_delay(interval, Some(&anyhow!("down").into())), ALARM_DELAY_MAX);
    let busy = SendError::Unavailable { error: anyhow!("busy"), retry_after: Duration::from_secs(90) };
    assert_eq!(alarm_delay(interval, Some(&busy)), Duration::from_secs(90));
}

#[test]
fn only_the_report_that_a_target_keeps_rejecting_is_given_up() {
    let (mut queue, mut delivered) = (vec!["a", "bad", "b", "c"], Vec::new());
    let (mut pace, rejected) = (Pace::default(), SendError::Rejected(anyhow!("no")));
    for _ in 0..10 {
        let batch = Vec::from_iter(queue.iter().copied().take(pace.batch_size()));
        let error = batch.contains(&"bad").then_some(&rejected);
        if pace.record(batch.len(), error, Duration::ZERO, any_instant()) {
            queue.drain(..batch.len());
            delivered.extend(batch.into_iter().filter(|_| error.is_none()));
        }
    }
    assert_eq!((queue.len(), delivered), (0, vec!["a", "b", "c"]));
    assert!((0..100).all(|_| !pace.record(1, Some(&anyhow!("down").into()), Duration::ZERO, any_instant())));
}
