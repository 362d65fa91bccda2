//! Tests that a search finds every problem among many healthy jobs without reading them, and admits its limits.

use raftsman_state_machine::schema::command::Dispatch;

use super::*;
use crate::health::Found;

const DAY: u64 = 86_400;

impl Harness {
    fn submit_many(&mut self, count: usize, spec: &JobSpec) {
        let job = |n| {
            Arc::new(JobSpec { task_id: format!("{}{n}", spec.task_id).parse().unwrap(), ..spec.clone() })
        };
        for jobs in Vec::from_iter((0..count).map(job)).chunks(1000) {
            let submit = Submit::new(RequestKey::None, jobs.to_vec());
            self.apply(0, Command::Submit(submit));
        }
    }

    /// Searches after a flush, and returns the number of rows that the search has read.
    fn search_on_disk(&mut self, second: u64) -> (Found, usize) {
        self.fixture.flush();
        self.fixture.base.take_rows_read();
        let found = self.monitor.search(&self.fixture.machine, Timestamp::from_millis(second * 1000));
        (found, self.fixture.base.take_rows_read())
    }
}

fn tasks(found: &Found) -> Vec<(&str, &str)> {
    found.problems.iter().map(|problem| (problem.spec.task_id.as_str(), problem.code.as_str())).collect()
}

/// Returns a healthy schedule that has time limits and starts tomorrow.
fn from_tomorrow(task: &str) -> JobSpec {
    let (mut spec, first) = (one_shot(task), Some(Timestamp::from_millis(DAY * 1000)));
    spec.schedule = Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(DAY), count: None, first });
    spec.extension.notify.no_success_for = Some(Millis::from_secs(2 * DAY));
    spec.extension.finish_within = Some(Millis::from_secs(DAY));
    spec
}

#[test]
fn search_reads_no_healthy_schedule_even_after_a_restart() {
    let mut harness = Harness::new();
    harness.submit_many(300, &from_tomorrow("customer"));
    harness.submit(repeating("load", DAY, None));
    harness.start_runs(0);
    harness.end_runs(1, Action::ExecuteFailed);
    harness.submit(stale_after_100_seconds("sync"));
    harness.start_runs(1);
    harness.end_runs(2, Action::ExecuteSuccess);
    for _ in 0..2 {
        let (found, rows_read) = harness.search_on_disk(200);
        assert_eq!(
            (tasks(&found), found.is_incomplete),
            (vec![("load", "failed"), ("sync", "stale")], false)
        );
        assert!((1..60).contains(&rows_read), "{rows_read} rows were read");
        harness.fixture.reopen();
    }
}

#[test]
fn search_reads_no_cancelled_run() {
    let mut harness = Harness::new();
    harness.submit(one_shot("broken"));
    harness.start_runs(0);
    harness.end_runs(1, Action::ExecuteFailed);
    let (_, rows_before) = harness.search_on_disk(1);
    harness.submit_many(300, &one_shot("flood"));
    for n in 0..300 {
        let job = JobRef::Id(harness.run_of(&format!("flood{n}"), 0).job);
        harness.apply(
            2,
            Command::Cancel(Cancel {
                request: RequestKey::None,
                job,
                reason: String::new(),
                rejects_approval: false,
            }),
        );
    }
    let (found, rows_after) = harness.search_on_disk(2);
    assert_eq!(
        (tasks(&found), found.is_incomplete, rows_after),
        (vec![("broken", "failed")], false, rows_before)
    );
}

/// Each of these tests needs over 10,000 jobs.
mod beyond_limits {
    use super::*;

    #[test]
    fn failing_schedule_is_found_among_too_many_busy_ones_and_the_search_is_incomplete() {
        let mut harness = Harness::new();
        harness.submit_many(10_001, &repeating("busy", DAY, None));
        harness.submit(JobSpec { priority: 0, ..repeating("load", DAY, None) });
        while harness.fixture.machine.tables().indexes().due(Timestamp::ZERO).next().is_some() {
            harness.apply(0, Command::Tick);
        }
        harness.apply(
            0,
            Command::Dispatch(Dispatch { session: "1.0".parse().unwrap(), runs_max: 1, only: None }),
        );
        harness.end_runs(1, Action::ExecuteFailed);
        let (found, _) = harness.search_on_disk(1);
        assert_eq!((tasks(&found), found.is_incomplete), (vec![("load", "failed")], true));
    }

    #[test]
    fn missed_deadline_is_found_behind_a_backlog_without_an_alarm() {
        let (mut harness, mut urgent) = (Harness::new(), one_shot("urgent"));
        harness.submit_many(10_001, &one_shot("backlog"));
        urgent.extension.finish_within = Some(Millis::from_secs(5));
        harness.submit(urgent);
        let (found, _) = harness.search_on_disk(10);
        assert_eq!((tasks(&found), found.is_incomplete), (vec![("urgent", "deadline_missed")], false));
    }

    #[test]
    fn group_with_few_failures_leaves_its_share_to_another_and_a_cut_count_says_so() {
        let mut harness = Harness::new();
        let dropped = JobSpec { start_deadline: Some(Millis::from_secs(1)), ..one_shot("late") };
        harness.submit(JobSpec { node_group: "small".parse().unwrap(), ..dropped.clone() });
        for (second, task, count, expected) in
            [(10, "a", 6_000, (6_001, false)), (20, "b", 4_200, (10_001, true))]
        {
            harness.submit_many(count, &JobSpec { task_id: task.parse().unwrap(), ..dropped.clone() });
            while harness.fixture.machine.tables().indexes().ready_groups().next().is_some() {
                harness.apply(second, Command::Tick);
            }
            let (found, _) = harness.search_on_disk(second);
            assert_eq!((found.open_failures, found.has_uncounted_failures), expected);
        }
    }
}
