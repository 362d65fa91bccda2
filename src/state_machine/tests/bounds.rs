//! Tests that each command does a bounded amount of work, and that later commands finish the rest.

use raftsman_domain::{AlarmRule, AlarmSubject};

use crate::fixture::Fixture;
use crate::schema::level;
use crate::schema::limits::{ALARM_SUBJECTS_MAX, DUE_PER_ENTRY_MAX, EXPIRE_MAX, EXPIRE_RANGE_RUNS_MAX};
use crate::{Effect, Key, ReadRows};

impl Fixture {
    /// Applies one script line. Returns the number of rows that it wrote, excluding the meta row.
    fn play_and_flush(&mut self, line: &str) -> usize {
        self.play(line);
        self.flush().map_or(0, |buffer| buffer.len() - 1)
    }

    fn rows_from(&self, from: &Key, to: &Key) -> usize {
        self.machine.tables().scan(std::ops::Bound::Included(from), to).count()
    }
}

#[test]
fn new_alarm_subject_evicts_the_earliest_recovered_one_at_the_limit() {
    let mut it = Fixture::new().checked_at_the_end();
    let many: Vec<String> =
        (1..=ALARM_SUBJECTS_MAX).map(|n| format!("raise tasktracker_offline trade/w{n}")).collect();
    it.play_and_flush(&format!("at 1 {}", many.join(" + ")));
    let (from, to) = Key::alarms();
    assert_eq!(it.rows_from(&from, &to), ALARM_SUBJECTS_MAX);
    assert_eq!(
        it.play_and_flush("at 2 raise tasktracker_offline trade/late"),
        0,
        "no subject can be evicted while all are raised"
    );
    it.play_and_flush("at 3 recover tasktracker_offline trade/w7");
    it.play_and_flush("at 4 recover tasktracker_offline trade/w3");
    assert_eq!(
        it.play_and_flush("at 5 raise tasktracker_offline trade/late"),
        3,
        "one subject moves to the queue of notifications and one is added"
    );
    let is_retained = |subject: &str| {
        let key = Key::Alarm(AlarmRule::TaskTrackerOffline, AlarmSubject::new(subject).unwrap());
        it.machine.tables().get(&key).unwrap().is_some()
    };
    assert_eq!(
        [is_retained("trade/w7"), is_retained("trade/w3"), is_retained("trade/late")],
        [false, true, true]
    );
    assert_eq!(it.play_and_flush("at 6 raise disk_low n1"), 1, "each rule has its own limit");
}

/// Repeats a command until it writes nothing, and returns the number of repetitions. Each may write at most
/// `rows_max` rows.
fn repeat_until_idle(it: &mut Fixture, line: &str, rows_max: usize) -> usize {
    for times in 0..100 {
        match it.play_and_flush(line) {
            0 => return times,
            wrote => assert!(wrote <= rows_max, "{line} wrote {wrote} rows, more than {rows_max}"),
        }
    }
    panic!("{line} still writes rows after 100 repetitions");
}

#[test]
fn expire_reports_that_more_runs_remain() {
    let mut it = Fixture::new().checked_at_the_end();
    it.play_and_flush("at 0 limits kept=1000");
    it.play_and_flush("at 0 online w1 trade 4000");
    let jobs: Vec<String> = (0..=EXPIRE_RANGE_RUNS_MAX).map(|n| format!("t{n} trade")).collect();
    it.play_and_flush(&format!("at 0 submit {}", jobs.join(" , ")));
    let cancels = Vec::from_iter((0..=EXPIRE_RANGE_RUNS_MAX).map(|n| format!("cancel trade/t{n}")));
    it.play_and_flush(&format!("at 10 {}", cancels.join(" + ")));
    let more = |it: &mut Fixture| it.play("at 9000000 expire").effects.contains(&Effect::MoreToExpire);
    assert!(more(&mut it));
    assert!(!more(&mut it), "the second command purges the remaining runs");
}

#[test]
fn expired_client_session_is_found_behind_many_active_ones() {
    let mut it = Fixture::new().checked_at_the_end();
    let used = 2 * EXPIRE_MAX;
    let opens: Vec<String> = (0..used).map(|n| format!("open c{n}")).collect();
    it.play_and_flush(&format!("at 9000000 {}", opens.join(" + ")));
    it.play_and_flush("at 9000000 open old");
    it.play_and_flush("at 9000000 limits clients=60000");
    let keep: Vec<String> = (0..used).map(|n| format!("cancel trade/x req=1.{n}:1")).collect();
    it.play_and_flush(&format!("at 18000000 {}", keep.join(" + ")));
    let first = "0.0".parse().map(Key::Client).unwrap();
    let last = Key::Client("999.0".parse().unwrap());
    assert_eq!(it.rows_from(&first, &last), used + 1);
    for _ in 0..4 {
        it.play_and_flush("at 18000000 expire");
    }
    assert_eq!(it.rows_from(&first, &last), used);
}

/// `one_cleanup_purges_a_bounded_number_of_lines` tests the bound of the newest level.
#[test]
fn long_job_log_is_purged_in_several_commands_at_the_first_level() {
    let mut it = Fixture::at_level(level::FIRST).checked_at_the_end();
    it.play_and_flush("at 1 online w1 trade 1");
    it.play_and_flush("at 1 submit t1 trade + dispatch w1 1");
    let lines = vec!["x"; 5 * EXPIRE_MAX].join(" ");
    it.play_and_flush(&format!("at 1 log 2.1 from=0 {lines}"));
    it.play_and_flush("at 1 complete 2.1 success");
    it.play_and_flush("at 1 limits kept=1");
    let times = repeat_until_idle(&mut it, "at 99 expire", EXPIRE_MAX + 8);
    assert_eq!(times, 6);
    assert_eq!(it.rows_from(&Key::Job("0.0".parse().unwrap()), &Key::first_tracker()), 0);
}

#[test]
fn group_over_its_limit_is_purged_although_an_older_group_is_not() {
    let mut it = Fixture::new().checked_at_the_end();
    for (group, count, at) in [("idle", EXPIRE_MAX + 9, 2), ("busy", EXPIRE_MAX + 500, 12)] {
        let jobs: Vec<String> =
            (0..count).map(|n| format!("t{n} {group} at={at} misfire=skip misfire_after=0")).collect();
        it.play_and_flush(&format!("at 1 submit {}", jobs.join(" , ")));
        it.play_and_flush(&format!("at {} tick", at + 1));
    }
    it.play_and_flush(&format!("at 14 limits runs={}", EXPIRE_MAX + 100));
    repeat_until_idle(&mut it, "at 15 expire", 4 * EXPIRE_MAX + 8);
    let group = |name: &str| match it.machine.tables().get(&Key::Group(name.parse().unwrap())) {
        Ok(Some(crate::schema::row::Row::Group(row))) => row.retained,
        other => panic!("{other:?}"),
    };
    assert_eq!((group("idle"), group("busy")), (EXPIRE_MAX as u64 + 9, EXPIRE_MAX as u64 + 100));
}

#[test]
fn finished_periodic_job_with_many_runs_is_purged_in_few_commands() {
    let mut it = Fixture::new().checked_at_the_end();
    it.play_and_flush("at 0 limits kept=1");
    it.play_and_flush("at 0 submit r trade every=1 norely misfire=skip misfire_after=0 deadline=1");
    // Each occurrence runs and ends separately, so that each has its own history row.
    it.play_and_flush("at 0 online w1 trade 1");
    let runs = EXPIRE_RANGE_RUNS_MAX + 200;
    for at in 0..runs {
        let dispatch = it.machine.applied_index() + 1;
        it.play(&format!("at {at} tick + dispatch w1 1"));
        it.play(&format!("complete {dispatch}.0 success"));
    }
    it.play_and_flush(&format!("at {runs} cancel trade/r"));
    it.check();
    let times = repeat_until_idle(&mut it, &format!("at {} expire", runs * 2), 2 * EXPIRE_RANGE_RUNS_MAX + 8);
    assert_eq!(times, 2);
    assert_eq!(it.rows_from(&Key::Job("0.0".parse().unwrap()), &Key::first_tracker()), 0);
}

#[test]
fn tick_processes_a_bounded_number_of_due_jobs() {
    let mut it = Fixture::new().checked_at_the_end();
    let jobs = DUE_PER_ENTRY_MAX / 2 + 100;
    let batch = |from: usize, options: &str| {
        let jobs: Vec<String> = (from..from + jobs).map(|n| format!("t{n} trade {options}")).collect();
        format!("at 1 submit {}", jobs.join(" , "))
    };
    it.play_and_flush(&batch(0, "at=1000"));
    it.play_and_flush(&batch(jobs, "every=1000 count=1 first=1000"));
    // A tick writes a run and a periodic row for each job, and the group's row once.
    let times = repeat_until_idle(&mut it, "at 1000 tick", 2 * DUE_PER_ENTRY_MAX + 1);
    assert_eq!(times, (2 * jobs).div_ceil(DUE_PER_ENTRY_MAX));
    let ready = it.machine.tables().indexes().ready(&"trade".parse().unwrap()).map(|ready| ready.len());
    assert_eq!(ready, Some(2 * jobs));
}

#[test]
fn burst_of_timers_delays_another_group_only_below_the_level_of_turns() {
    for (level, is_ready) in [(level::FAIR_TIMERS - 1, false), (level::NEWEST, true)] {
        let mut it = Fixture::at_level(level).checked_at_the_end();
        let burst: Vec<String> = (0..DUE_PER_ENTRY_MAX).map(|n| format!("t{n} burst at=1000")).collect();
        it.play_and_flush(&format!("at 1 submit {} , t quiet at=1001", burst.join(" , ")));
        it.play_and_flush("at 1001 tick");
        assert_eq!(it.machine.tables().indexes().ready(&"quiet".parse().unwrap()).is_some(), is_ready);
        it.play_and_flush("at 1001 tick");
        assert_eq!(it.machine.tables().indexes().waiting(), 0);
    }
}

#[test]
fn entry_counts_as_slow_only_if_it_has_many_timers_failures_or_schedules() {
    let mut it = Fixture::new().checked_at_the_end();
    let burst: Vec<String> = (0..100).map(|n| format!("t{n} trade at=2000")).collect();
    it.play_and_flush(&format!("at 1 submit first trade at=1000 , {}", burst.join(" , ")));
    let results = |outcome: &str| {
        format!("at 1 complete {}", Vec::from_iter((0..100).map(|n| format!("9.{n} {outcome}"))).join(" , "))
    };
    let schedules =
        format!("at 1 submit {}", Vec::from_iter((0..100).map(|n| format!("c{n} trade cron"))).join(" , "));
    for (line, is_slow) in [
        ("at 1000 tick", false),
        ("at 2000 tick", true),
        ("at 2000 submit t trade", false),
        ("at 1 expire", true),
        (results("success").as_str(), false),
        (results("failed").as_str(), true),
        (schedules.as_str(), true),
    ] {
        let entry = it.parse(line);
        assert_eq!(it.machine.reads_many_rows(&entry), is_slow, "{line}");
    }
}
