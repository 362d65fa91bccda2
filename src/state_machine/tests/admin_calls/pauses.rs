//! Pauses end by themselves, and each timer lifts only its own pause.

use expect_test::expect;
use raftsman_domain::{JobId, JobSpec, Millis, NodeGroup, RepeatSchedule, RunId, Schedule, Step, Timestamp};

use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{PauseQueue, ResumeQueue, Suspend};
use crate::schema::level::V0_1_3;
use crate::schema::pause::{ClusterPause, PauseCluster, RESUMED_GROUPS_MAX, ResumeCluster};
use crate::schema::reply::OperationReply;
use crate::schema::row::{FinalState, Hold, Row, SkipReason};
use crate::tests::helpers::{cancel, group, operation, plain_job, round_trip};
use crate::tests::restore::restored;
use crate::tests::workflows::{job, step};
use crate::{Command, Key, MissedPolicy, ReadRows, Reply};

impl Fixture {
    fn after(&self, seconds: u64) -> Timestamp {
        self.now + Millis::from_secs(seconds)
    }

    pub(in crate::tests) fn suspend_for(&mut self, job: JobId, seconds: u64) -> Reply {
        let (operation, until) = (operation(job), Some(self.after(seconds)));
        self.run(Command::Suspend(Suspend { operation, by: "ann".into(), until }))
    }

    /// Returns whether the pause has changed.
    fn pause_group(&mut self, by: &str, seconds: Option<u64>) -> bool {
        let until = seconds.map(|seconds| self.after(seconds));
        let command = Command::PauseQueue(PauseQueue {
            node_group: group(),
            by: by.into(),
            reason: String::new(),
            until,
        });
        self.run(command) == Reply::Changed(true)
    }

    fn pause_all(&mut self, seconds: Option<u64>) {
        let (by, reason, until) = ("ops".into(), "window".into(), seconds.map(|seconds| self.after(seconds)));
        self.run(Command::PauseCluster(PauseCluster { scope: ClusterPause::Groups, by, reason, until }));
    }

    fn resume_group(&mut self, node_group: NodeGroup) -> bool {
        self.run(Command::ResumeQueue(ResumeQueue { node_group })) == Reply::Changed(true)
    }

    fn paused_by(&self) -> Option<String> {
        self.machine.tables().paused(&group()).unwrap().map(|hold| hold.by)
    }

    pub(in crate::tests) fn is_suspended(&self, job: JobId) -> bool {
        self.machine.tables().job(job).unwrap().is_some_and(|row| row.suspended.is_some())
    }
}

#[test]
fn pause_ends_on_time_after_a_restart() {
    let mut it = Fixture::with_tracker();
    it.pause_group("ann", Some(10));
    it.submit(plain_job("payout"));
    it.reopen();
    assert_eq!(it.machine.tables().indexes().next_due(), Some(it.after(10)));
    it.wait(9);
    assert!(it.machine.tables().indexes().is_paused(&group()));
    it.wait(1);
    assert_eq!(it.dispatch().len(), 1);
}

#[test]
fn second_pause_can_only_lengthen_the_first() {
    let mut it = Fixture::with_tracker();
    assert!(it.pause_group("ann", Some(20)) && !it.pause_group("bob", Some(10)));
    it.wait(10);
    assert_eq!(it.paused_by().as_deref(), Some("ann"));
    assert!(it.pause_group("cy", Some(30)) && it.pause_group("di", None) && !it.pause_group("ed", Some(60)));
    it.wait(3600);
    assert_eq!(it.paused_by().as_deref(), Some("di"));
}

#[test]
fn pause_of_all_groups_and_of_one_group_end_separately() {
    let mut it = Fixture::with_tracker();
    it.pause_group("ann", Some(10));
    it.pause_all(Some(20));
    assert!(it.machine.tables().indexes().is_paused(&"new".parse().unwrap()));
    it.wait(10);
    assert_eq!(it.paused_by().as_deref(), Some("ops"));
    it.pause_group("bob", None);
    it.wait(10);
    assert!(!it.machine.tables().indexes().is_paused(&"new".parse().unwrap()));
    it.pause_all(None);
    it.run(Command::ResumeCluster(ResumeCluster { scope: ClusterPause::Groups, by: String::new() }));
    assert_eq!(it.paused_by().as_deref(), Some("bob"));
}

#[test]
fn resuming_a_group_takes_it_out_of_the_pause_of_all_until_that_is_repeated() {
    let mut it = Fixture::with_tracker().checked_at_the_end();
    it.pause_all(None);
    let root = it.submit(job(vec![step("a", &[])]));
    assert!(it.active(root).unwrap().parent_state().is_none(), "a workflow must not start");
    assert!(it.resume_group(group()) && !it.resume_group(group()));
    assert_eq!(it.finish(root).len(), 1);
    it.pause_all(None);
    assert_eq!(it.paused_by().as_deref(), Some("ops"));
    let resume =
        |number| Command::ResumeQueue(ResumeQueue { node_group: format!("g{number}").parse().unwrap() });
    it.entry((0..RESUMED_GROUPS_MAX).map(resume).collect());
    assert!(!it.resume_group(group()) && it.paused_by().is_some());
}

#[test]
fn late_timer_skips_only_the_occurrences_before_the_end() {
    let mut it = Fixture::with_tracker();
    let (first, end) = (it.after(10), it.after(30));
    let repeat = RepeatSchedule { interval: Millis::from_secs(10), count: None, first: Some(first) };
    let job = it.submit(JobSpec { schedule: Schedule::Repeat(repeat), ..plain_job("sync") }).job;
    it.suspend_for(job, 30);
    assert_eq!(it.machine.tables().indexes().pauses().suspended_schedules().get(&group()), Some(&1));
    // No leader was there to tick at the end.
    it.wait(33);
    it.wait(1);
    let skipped =
        FinalState::Skipped { reason: SkipReason::Suspended, last: end - repeat.interval, count: 2 };
    assert_eq!(it.final_state(RunId { job, number: 0 }), skipped);
    assert_eq!(it.active(RunId { job, number: 1 }).unwrap().due, end);
    assert!(it.machine.tables().indexes().pauses().suspended_schedules().is_empty());
}

#[test]
fn timer_lifts_neither_an_approval_nor_a_suspension_without_an_end() {
    let mut it = Fixture::with_tracker();
    let root = it.submit(job(vec![Step { approval: true, ..step("pay", &[]) }]));
    let (approval, manual) = (it.first_child(root, 0), it.submit(plain_job("manual")).job);
    it.run(Command::suspend(operation(manual)));
    for job in [approval, manual] {
        assert_eq!(it.suspend_for(job, 1), Reply::Operation(OperationReply::AlreadySuspended(job)));
    }
    let later = it.submit(plain_job("later")).job;
    it.suspend_for(later, 1);
    assert_eq!(
        it.run(Command::suspend(operation(later))),
        Reply::Operation(OperationReply::Suspended(later))
    );
    it.suspend_for(root.job, 1);
    it.wait(5);
    assert!(!it.is_suspended(root.job) && [approval, manual, later].iter().all(|job| it.is_suspended(*job)));
    assert!(it.dispatch().is_empty());
}

#[test]
fn timer_goes_away_with_its_suspension() {
    let ends: [fn(JobId) -> Command; 3] =
        [cancel, |job| Command::Delete(operation(job)), |job| Command::Resume(operation(job))];
    for end in ends {
        let mut it = Fixture::with_tracker();
        let job = it.submit(plain_job("payout")).job;
        it.suspend_for(job, 60);
        it.run(end(job));
        assert_eq!(it.get(&Key::Suspension(job)), None);
    }
}

#[test]
fn restore_holds_the_work_that_the_timer_of_the_old_cluster_has_released() {
    for missed in [MissedPolicy::Skip, MissedPolicy::Hold, MissedPolicy::RunLate] {
        let mut it = Fixture::with_tracker();
        let mut protected = plain_job("protected");
        protected.extension.at_most_once = true;
        let [plain, protected, later] =
            [plain_job("plain"), protected, plain_job("later")].map(|spec| it.submit(spec).job);
        for (job, seconds) in [(plain, 1), (protected, 1), (later, 3600)] {
            it.suspend_for(job, seconds);
        }
        let (machine, _) = restored(&mut it, missed);
        assert_eq!(machine.check().unwrap(), []);
        let is_held = |job| machine.tables().job(job).unwrap().unwrap().is_held();
        assert_eq!([plain, protected, later].map(is_held), [missed != MissedPolicy::RunLate, true, false]);
        let timers = machine.tables().indexes().pauses().suspension_ends().map(|(_, job)| job);
        assert_eq!(Vec::from_iter(timers), [later]);
    }
}

#[test]
fn earlier_level_stores_no_details() {
    let mut it = Fixture::with_tracker_at(V0_1_3 - 1);
    let job = it.submit(plain_job("payout")).job;
    it.run(Command::suspend(operation(job)));
    assert_eq!(it.get(&Key::Suspension(job)), None);
    it.raise_level(V0_1_3);
    it.suspend_for(job, 1);
    it.wait(2);
    assert!(it.is_suspended(job));
}

#[test]
fn commands_and_rows_have_their_released_bytes() {
    let (until, by, reason) = (Timestamp::from_millis(9), || "b".to_owned(), || "r".to_owned());
    let (job, scope) = ("4.0".parse().unwrap(), ClusterPause::Alarms);
    let pause = PauseQueue { node_group: group(), by: by(), reason: reason(), until: None };
    let commands = [
        Command::PauseQueue(PauseQueue { until: Some(until), ..pause }),
        Command::Suspend(Suspend { operation: operation(job), by: by(), until: Some(until) }),
        Command::PauseCluster(PauseCluster { scope, by: by(), reason: reason(), until: Some(until) }),
        Command::ResumeCluster(ResumeCluster { scope, by: by() }),
    ];
    let mut hold = Hold::new(Timestamp::from_millis(5), "b", "r", Some(until));
    hold.extension.resumed_groups.insert(group());
    let row = Row::Paused(Box::new(hold));
    let keys = [Key::ClusterPause(scope), Key::Suspension(job)].map(|key| key.to_bytes().into());
    let bytes = commands.iter().map(round_trip).chain([encode_row(&row)]).chain(keys);
    expect![[r#"
        96010b000000000000000574726164650162017209
        97010d000000000000000000fc00004000000001620109
        9801070000000000000001016201720109
        99010300000000000000010162
        ff0c000000960109970105747261646500220105000000000000000501620172
        3701
        380000000000400000
    "#]]
    .assert_eq(&bytes.map(|bytes| format!("{bytes:x}\n")).collect::<String>());
    assert_eq!(decode_row(encode_row(&row)), Ok(row));
    for command in commands {
        assert_eq!(command.level(), V0_1_3);
    }
}
