//! Tests when each rule raises and recovers its alarm, including after a change of leader.

use std::time::Instant;

use raftsman_domain::{AlarmId, AlarmSeverity, Identity, RunId, Timestamp};
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::command::AlarmState;

use super::*;
use crate::alarm::evaluate::{EvaluationTime, Evaluator};
use crate::node_state::alarms::AlarmRows;

/// An evaluator with a simulated clock, and the rows that the state machine would hold.
struct Harness {
    start: Instant,
    second: u64,
    evaluation: Evaluator,
    rows: AlarmRows,
    options: AlarmOptions,
    raised: u64,
}

const START_SECOND: u64 = 1_000_000;

impl Harness {
    fn new() -> Harness {
        #[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary starting point")]
        let start = Instant::now();
        let (rows, options) = (AlarmRows::new(), AlarmOptions::default());
        Harness { start, second: 0, evaluation: Evaluator::new(start), rows, options, raised: 0 }
    }

    fn now(&self) -> EvaluationTime {
        let monotonic = self.start + Duration::from_secs(self.second);
        EvaluationTime { monotonic, time: Timestamp::from_millis((START_SECOND + self.second) * 1000) }
    }

    /// Simulates a new leader that has only just started observing.
    fn change_leader(&mut self) {
        self.evaluation = Evaluator::new(self.now().monotonic);
    }

    /// Evaluates every five seconds until `second`. Returns each raised and recovered alarm with its time.
    fn until(&mut self, second: u64, find: impl Fn(Timestamp) -> Vec<Finding>) -> Vec<String> {
        let mut events = Vec::new();
        while self.second + 5 <= second {
            self.second += 5;
            let now = self.now();
            for change in self.evaluation.step(now, &self.options, find(now.time), &self.rows) {
                let key = (change.rule, change.subject.clone());
                let before = self.rows.get(&key).cloned();
                let was_raised = before.as_ref().is_some_and(AlarmRow::is_raised);
                let (row, event) = match change.to {
                    AlarmState::Raised(reading) => {
                        self.raised += 1;
                        let id = AlarmId::from_u64(self.raised);
                        (AlarmRow::raise(before.as_ref(), id, reading, now.time), "raised")
                    }
                    AlarmState::Recovered => (
                        before.unwrap().recover(now.time, false).expect("only a raised alarm recovers"),
                        "over",
                    ),
                };
                self.rows.insert(key, row);
                if !(was_raised && event == "raised") {
                    events.push(format!("{} {} {} {event}", self.second, change.rule, change.subject));
                }
            }
        }
        events
    }
}

fn group() -> NodeGroup {
    NodeGroup::new("trade").unwrap()
}

fn time(second: u64) -> Timestamp {
    Timestamp::from_millis((START_SECOND + second) * 1000)
}

fn cluster(numbers: impl Fn(Timestamp) -> ClusterReadings) -> impl Fn(Timestamp) -> Vec<Finding> {
    move |now| {
        evaluate_cluster(
            &ClusterReadings { now, ..numbers(now) },
            &RecentRuns::default(),
            &AlarmOptions::default(),
        )
    }
}

fn backlog(count: usize, since: Option<u64>, online: usize) -> ClusterReadings {
    let backlog = Backlog { count, oldest: since.map(time), ..Backlog::default() };
    let groups = BTreeMap::from([(group(), backlog)]);
    ClusterReadings { groups, online: BTreeMap::from([(group(), online)]), ..ClusterReadings::default() }
}

fn quiet() -> impl Fn(Timestamp) -> Vec<Finding> {
    cluster(|_| ClusterReadings::default())
}

fn recent(finished: FinishedCounts) -> impl Fn(Timestamp) -> Vec<Finding> {
    move |_| {
        let groups = BTreeMap::from([(group(), finished)]);
        let recent = RecentRuns { failures: groups.clone(), dead_runs: groups };
        evaluate_cluster(&ClusterReadings::default(), &recent, &AlarmOptions::default())
    }
}

fn on_node(local: LocalReadings) -> impl Fn(Timestamp) -> Vec<Finding> {
    move |_| evaluate_node(&LocalReadings { node: "n1".into(), ..local.clone() }, &AlarmOptions::default())
}

#[test]
fn no_tasktracker_raises_after_30s_and_recovers_after_a_minute() {
    let mut harness = Harness::new();
    assert_eq!(harness.until(30, cluster(|_| backlog(3, None, 0))), [""; 0]);
    assert_eq!(harness.until(100, cluster(|_| backlog(3, None, 0))), ["35 no_tasktracker trade raised"]);
    assert_eq!(harness.until(155, cluster(|_| backlog(3, None, 1))), [""; 0]);
    assert_eq!(harness.until(300, cluster(|_| backlog(3, None, 1))), ["165 no_tasktracker trade over"]);
}

#[test]
fn flapping_condition_does_not_flap_the_alarm() {
    let mut harness = Harness::new();
    let flapping = |now: Timestamp| backlog(3, None, usize::from(now.as_millis() / 1000 % 20 < 10));
    assert_eq!(harness.until(600, cluster(flapping)), [""; 0], "the condition is never true for 30 s");
    harness.until(700, cluster(|_| backlog(3, None, 0)));
    assert_eq!(harness.until(1300, cluster(flapping)), [""; 0], "the condition is never false for a minute");
}

#[test]
fn backlog_age_recovers_only_well_below_threshold() {
    let mut harness = Harness::new();
    let events = harness.until(700, cluster(|_| backlog(3, Some(0), 1)));
    assert_eq!(events, ["600 backlog_age trade raised"]);
    let near = |now: Timestamp| {
        let since = Some(now.as_millis() / 1000 - START_SECOND - 500);
        backlog(3, since, 1)
    };
    assert_eq!(harness.until(1500, cluster(near)), [""; 0], "500 s is more than 80% of 600 s");
    assert_eq!(harness.until(2000, cluster(|_| backlog(3, None, 1))), ["1565 backlog_age trade over"]);
}

#[test]
fn too_many_ready_runs_are_an_alarm_after_a_minute() {
    let mut harness = Harness::new();
    assert_eq!(harness.until(300, cluster(|_| backlog(99_999, None, 1))), [""; 0]);
    let events = harness.until(400, cluster(|_| backlog(100_000, None, 1)));
    assert_eq!(events, ["365 backlog_count trade raised"]);
    assert_eq!(harness.until(800, cluster(|_| backlog(80_000, None, 1))), [""; 0]);
    assert_eq!(harness.until(900, cluster(|_| backlog(79_999, None, 1))), ["865 backlog_count trade over"]);
}

#[test]
fn failure_ratio_needs_minimum_finished_runs() {
    let mut harness = Harness::new();
    let few = FinishedCounts { succeeded: 0, failed: 19, dead: 0 };
    assert_eq!(harness.until(100, recent(few)), [""; 0]);
    let fine = FinishedCounts { succeeded: 21, failed: 79, dead: 0 };
    assert_eq!(harness.until(200, recent(fine)), [""; 0]);
    let bad = FinishedCounts { succeeded: 20, failed: 80, dead: 0 };
    assert_eq!(harness.until(300, recent(bad)), ["205 failure_ratio trade raised"]);
    assert_eq!(harness.until(500, recent(FinishedCounts::default())), ["365 failure_ratio trade over"]);
}

#[test]
fn a_dead_run_is_an_alarm_at_once_and_names_how_many() {
    let mut harness = Harness::new();
    let dead = FinishedCounts { succeeded: 1_000, failed: 0, dead: 2 };
    assert_eq!(harness.until(10, recent(dead)), ["5 dead_run trade raised"]);
    let row = harness.rows.values().next().unwrap();
    assert_eq!(
        row.reading.text,
        "2 runs in node group trade have recently become DEAD (no retries or reclaims left); check their job logs"
    );
    assert_eq!((row.reading.value, row.reading.severity), (2, AlarmSeverity::Warning));
}

#[test]
fn late_occurrence_raises_cron_lateness() {
    let late = |_| {
        let backlog = Backlog { count: 1, late: Some((RunId::default(), time(0))), ..Backlog::default() };
        ClusterReadings {
            groups: BTreeMap::from([(group(), backlog)]),
            online: BTreeMap::from([(group(), 1)]),
            ..ClusterReadings::default()
        }
    };
    let mut harness = Harness::new();
    assert_eq!(harness.until(100, cluster(late)), ["60 cron_lateness trade raised"]);
    assert_eq!(harness.until(200, quiet()), ["165 cron_lateness trade over"]);
}

/// One TaskTracker of each node group and process went silent at the start.
fn lost(trackers: &[(&str, u64)]) -> ClusterReadings {
    let lost = |&(group, process): &(&str, u64)| {
        let (group, identity) = (NodeGroup::new(group).unwrap(), Identity::new("w1").unwrap());
        LostTracker { group, identity, since: time(0), process }
    };
    ClusterReadings { lost: trackers.iter().map(lost).collect(), ..ClusterReadings::default() }
}

#[test]
fn lost_process_raises_one_alarm_that_does_not_show_its_number() {
    let silent = |_| lost(&[("a", 7_654_321), ("b", 0), ("c", 7_654_321), ("d", 0), ("e", 8)]);
    let mut raised = Harness::new().until(100, cluster(silent));
    raised.sort();
    assert_eq!(raised, ["a", "b", "d", "e"].map(|group| format!("30 tasktracker_offline {group}/w1 raised")));
    let found = format!("{:?}", cluster(silent)(time(30)));
    assert!(found.contains("with 1 more of the same process") && !found.contains("7654321"), "{found}");
}

#[test]
fn tasktracker_offline_lasts_at_most_a_day() {
    let silent = |_| lost(&[("trade", 0)]);
    let mut harness = Harness::new();
    assert_eq!(harness.until(100, cluster(silent)), ["30 tasktracker_offline trade/w1 raised"]);
    let day = 24 * 3600;
    assert_eq!(
        harness.until(day + 100, cluster(silent)),
        [format!("{} tasktracker_offline trade/w1 over", day + 60)]
    );
}

#[test]
fn lost_celery_worker_raises_no_alarm_for_its_control_queue() {
    let silent = |_| lost(&[("celery.pidbox", 0), ("shop.celery", 0), ("shop.celery.pidbox", 0)]);
    assert_eq!(Harness::new().until(100, cluster(silent)), ["30 tasktracker_offline shop.celery/w1 raised"]);
}

#[test]
fn paused_cluster_time_raises_alarm_with_remedy() {
    let ahead = || ClusterReadings {
        time_paused_for: Some(Millis::from_secs(8 * 3600)),
        ..ClusterReadings::default()
    };
    let mut harness = Harness::new();
    assert_eq!(harness.until(5, cluster(|_| ahead())), ["5 clock_skew cluster time raised"]);
    let found = cluster(|_| ahead())(time(0)).remove(0);
    assert!(found.reading.text.contains("8 h ahead of the clocks"), "{}", found.reading.text);
    assert!(found.reading.text.contains("raftsman job trigger"), "{}", found.reading.text);
    assert_eq!(harness.until(75, quiet()), ["70 clock_skew cluster time over"]);
}

#[test]
fn a_jobtracker_that_is_silent_or_has_a_wrong_clock_is_named() {
    let bad = |_| ClusterReadings {
        silences: vec![("n2".into(), Duration::from_secs(11)), ("n3".into(), Duration::from_secs(9))],
        skews: vec![("n2".into(), -501), ("n3".into(), 500)],
        ..ClusterReadings::default()
    };
    let mut harness = Harness::new();
    let events = harness.until(50, cluster(bad));
    assert_eq!(events, ["5 jobtracker_down n2 raised", "5 clock_skew n2 raised"]);
}

#[test]
fn feedback_backlog_raises_before_feedback_is_dropped() {
    let stored = |stored| {
        move |_| ClusterReadings {
            feedback: BTreeMap::from([(group(), (stored, 1_000))]),
            ..ClusterReadings::default()
        }
    };
    let mut harness = Harness::new();
    assert_eq!(harness.until(100, cluster(stored(799))), [""; 0]);
    assert_eq!(harness.until(200, cluster(stored(800))), ["105 feedback_backlog trade raised"]);
    assert_eq!(harness.until(300, cluster(stored(640))), [""; 0], "64% is exactly 80% of the threshold");
    assert_eq!(harness.until(400, cluster(stored(639))), ["365 feedback_backlog trade over"]);
}

#[test]
fn a_token_raises_an_alarm_from_a_week_before_it_expires_until_a_day_after() {
    use raftsman_domain::TokenId;

    use crate::alarm::token_expiry::ExpiringToken;

    let day = |days: u64| Timestamp::from_millis(days * 86_400_000);
    let text = |today: u64| {
        let (id, name) = (TokenId::new("abc").unwrap(), Identity::new("w1").unwrap());
        let tokens = vec![ExpiringToken { id, name, expires: day(10) }];
        let numbers = ClusterReadings { now: day(today), tokens, ..ClusterReadings::default() };
        evaluate_cluster(&numbers, &RecentRuns::default(), &AlarmOptions::default())
            .pop()
            .map(|one| one.reading.text)
    };
    assert_eq!((text(2), text(11)), (None, None));
    assert_eq!(text(3).unwrap(), "token abc (w1) expires in 168 h; replace it, then revoke it");
    assert!(text(10).unwrap().contains("expired"));
}

#[test]
fn a_calendar_raises_an_alarm_from_thirty_days_before_it_runs_out() {
    use crate::alarm::calendar_expiry::FiniteCalendar;

    let rule = |now: &str| {
        let (name, covered_until) = ("cn".parse().unwrap(), "2026-12-31".parse().unwrap());
        let calendars = vec![FiniteCalendar { name, covered_until, jobs: 1 }];
        let numbers = ClusterReadings { now: now.parse().unwrap(), calendars, ..ClusterReadings::default() };
        evaluate_cluster(&numbers, &RecentRuns::default(), &AlarmOptions::default()).pop().map(|one| one.rule)
    };
    assert_eq!(rule("2026-12-01T23:59:59Z"), None);
    assert_eq!(rule("2026-12-02T00:00:00Z"), Some(AlarmRule::CalendarExpiry));
    assert_eq!(rule("2028-01-01T00:00:00Z"), Some(AlarmRule::CalendarExpiry));
}

#[test]
fn local_rules_raise_and_recover() {
    let local = LocalReadings {
        leaderless: Some(Duration::from_secs(10)),
        disk: Some((9, 10)),
        files: Some((800, 1000)),
        memory: Some((76, 100)),
        open_ports: vec!["callers are not asked who they are"],
        ..LocalReadings::default()
    };
    let mut harness = Harness::new();
    let names = ["no_leader", "disk_low", "open_files", "memory", "open_ports"];
    assert_eq!(harness.until(10, on_node(local)), names.map(|rule| format!("5 {rule} n1 raised")));
    let well = LocalReadings {
        leaderless: None,
        disk: Some((10, 10)),
        files: Some((600, 1000)),
        memory: Some((50, 100)),
        ..LocalReadings::default()
    };
    assert_eq!(harness.until(100, on_node(well)), names.map(|rule| format!("75 {rule} n1 over")));
}

#[test]
fn stalled_node_that_hears_a_leader_does_not_raise_no_leader() {
    let raises = |is_disk_stalled, contact: Option<u64>| {
        let local = LocalReadings {
            leaderless: Some(Duration::from_secs(30)),
            is_disk_stalled,
            time_since_leader_contact: contact.map(Duration::from_secs),
            ..LocalReadings::default()
        };
        on_node(local)(time(0)).iter().any(|finding| finding.rule == AlarmRule::NoLeader)
    };
    assert!(!raises(true, Some(1)));
    assert!(raises(true, Some(10)));
    assert!(raises(true, None));
    assert!(raises(false, Some(1)));
}

#[test]
fn certificate_alarm_starts_before_the_expiry_and_outlasts_it() {
    let raises = |lifetime_hours: u64, age_hours: u64| {
        let certificates = [100_000, lifetime_hours].map(|hours| time(0)..time(hours * 3600)).to_vec();
        let local =
            LocalReadings { certificates, wall_time: time(age_hours * 3600), ..LocalReadings::default() };
        on_node(local)(time(0)).iter().any(|finding| finding.rule == AlarmRule::TokenExpiry)
    };
    assert_eq!([1831, 1832, 9000].map(|age| raises(2000, age)), [false, true, true]);
    assert_eq!([16, 18].map(|age| raises(24, age)), [false, true]);
}

#[test]
fn slow_disk_is_raised_only_if_the_latency_persists() {
    let with_delay =
        |ms| on_node(LocalReadings { disk_delay: Duration::from_millis(ms), ..LocalReadings::default() });
    let mut harness = Harness::new();
    assert_eq!(harness.until(5, with_delay(3000)), [""; 0]);
    assert_eq!(harness.until(30, with_delay(499)), [""; 0]);
    assert_eq!(harness.until(50, with_delay(500)), ["45 slow_disk n1 raised"]);
    assert_eq!(harness.until(200, with_delay(5)), ["115 slow_disk n1 over"]);
}

#[test]
fn new_leader_does_not_reraise_or_recover_early() {
    let mut harness = Harness::new();
    let dead = FinishedCounts { succeeded: 0, failed: 0, dead: 1 };
    assert_eq!(harness.until(5, recent(dead)), ["5 dead_run trade raised"]);
    harness.change_leader();
    assert_eq!(harness.until(100, recent(dead)), [""; 0]);
    let id = harness.rows.values().next().unwrap().id;
    // The new leader has no samples, so it sees no dead run. That proves nothing until it has observed a
    // whole window.
    harness.change_leader();
    assert_eq!(harness.until(695, recent(FinishedCounts::default())), [""; 0]);
    let events = harness.until(900, recent(FinishedCounts::default()));
    assert_eq!(events, ["760 dead_run trade over"]);
    assert_eq!(harness.rows.values().next().unwrap().id, id, "the alarm must keep its id");
}

#[test]
fn disabling_a_rule_recovers_its_alarms() {
    let mut harness = Harness::new();
    harness.until(50, cluster(|_| backlog(3, None, 0)));
    harness.options.off.insert(AlarmRule::NoTaskTracker);
    let options = harness.options.clone();
    let events = harness.until(200, move |now| {
        evaluate_cluster(&ClusterReadings { now, ..backlog(3, None, 0) }, &RecentRuns::default(), &options)
    });
    assert_eq!(events, ["115 no_tasktracker trade over"]);
}

#[test]
fn raised_alarm_is_refreshed_about_once_a_minute() {
    let mut harness = Harness::new();
    harness.until(605, cluster(|_| backlog(3, None, 0)));
    assert!((9..=11).contains(&harness.raised), "{} writes in ten minutes", harness.raised);
    assert_eq!(harness.rows.len(), 1);
}
