//! The leader paces the ticks of a burst of occurrences, unless that could delay or skip anything else.

use raftsman_domain::{GateKey, JobGate, MisfirePolicy};
use raftsman_state_machine::schema::limits::DUE_PER_ENTRY_MAX;
use raftsman_state_machine::{LogEntry, ReadRows};

use super::*;

const DUE_MS: u64 = 10_000;
const BURST_JOBS: usize = DUE_PER_ENTRY_MAX + 100;

fn daily(task: &str) -> JobSpec {
    let (interval, first) = (Millis::from_secs(86_400), Some(Timestamp::from_millis(DUE_MS)));
    JobSpec { schedule: Schedule::Repeat(RepeatSchedule { interval, count: None, first }), ..job(task) }
}

/// A cluster with a burst, and one TaskTracker that completes nothing by itself.
struct Scene {
    term: Term,
    stream: u64,
    inbox: mpsc::Receiver<ToTracker>,
}

impl Scene {
    /// Commits everything that the leader proposes when the burst is due. The burst's last jobs are `others`.
    fn at_burst(level: u32, jobs: usize, others: Vec<JobSpec>) -> Scene {
        let mut term = Term::begin_at(level);
        let (stream, inbox) = term.hello(&[]);
        term.submit_jobs((0..jobs).map(|n| daily(&n.to_string())).collect());
        term.submit_jobs(others);
        let mut scene = Scene { term, stream, inbox };
        scene.advance_to(DUE_MS);
        scene
    }

    fn advance_to(&mut self, ms: u64) {
        self.term.at = Timestamp::from_millis(ms);
        self.term.commit();
    }

    fn unsettled(&self) -> usize {
        self.term.machine.read().tables().indexes().due(self.term.at).count()
    }

    fn skipped(&self) -> u64 {
        let key = raftsman_state_machine::Key::Group(NodeGroup::new("g").unwrap());
        match self.term.machine.read().tables().get(&key).unwrap() {
            Some(raftsman_state_machine::schema::row::Row::Group(row)) => row.skipped,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn next_tick_waits_until_the_ready_runs_have_started_or_the_pause_is_over() {
    let mut scene = Scene::at_burst(level::NEWEST, BURST_JOBS, Vec::new());
    assert_eq!((scene.unsettled(), pushed(&mut scene.inbox).len()), (100, 2));
    scene.term.receive(scene.stream, FromTracker::Resize(4_000));
    scene.term.commit();
    assert_eq!((scene.unsettled(), pushed(&mut scene.inbox).len()), (0, 3_998));

    let mut scene = Scene::at_burst(level::NEWEST, BURST_JOBS, Vec::new());
    scene.advance_to(DUE_MS + 8);
    assert_eq!(scene.unsettled(), 100);
    scene.advance_to(DUE_MS + 9);
    assert_eq!(scene.unsettled(), 0);
}

#[test]
fn burst_with_one_time_critical_job_is_not_paced() {
    for critical in [
        JobSpec { start_deadline: Some(Millis::from_secs(3_600)), ..daily("last") },
        JobSpec { misfire: MisfirePolicy::Skip, ..daily("last") },
        JobSpec { misfire_after: Millis::from_secs(59), ..daily("last") },
        JobSpec {
            schedule: Schedule::TriggerTime(Timestamp::from_millis(DUE_MS)),
            priority: 200,
            ..job("last")
        },
    ] {
        let scene = Scene::at_burst(level::NEWEST, BURST_JOBS, vec![critical.clone()]);
        assert_eq!(scene.unsettled(), 0, "{critical:?}");
    }
}

#[test]
fn burst_is_not_paced_below_level_18_or_without_a_busy_tasktracker() {
    assert_eq!(Scene::at_burst(level::URL_JOBS - 1, BURST_JOBS, Vec::new()).unsettled(), 0);
    let mut term = Term::begin();
    term.submit_jobs((0..BURST_JOBS).map(|n| daily(&n.to_string())).collect());
    term.at = Timestamp::from_millis(DUE_MS);
    term.commit();
    assert_eq!(term.machine.read().tables().indexes().due(term.at).count(), 0);
}

#[test]
fn burst_does_not_wait_for_ready_runs_with_a_lower_priority() {
    let backlog = (0..2_000).map(|n| JobSpec { priority: 200, ..job(&format!("backlog {n}")) });
    let mut scene = Scene::at_burst(level::NEWEST, BURST_JOBS, backlog.collect());
    assert_eq!(scene.unsettled(), 100);
    scene.term.receive(scene.stream, FromTracker::Resize(4_000));
    scene.term.commit();
    assert_eq!(scene.unsettled(), 0);
}

#[test]
fn occurrence_with_a_higher_priority_does_not_wait_for_the_burst() {
    let important = JobSpec { priority: 1, ..daily("last") };
    assert_eq!(Scene::at_burst(level::NEWEST, BURST_JOBS, vec![important]).unsettled(), 0);
}

#[test]
fn timer_of_another_group_ends_the_pause() {
    let timer = JobSpec {
        node_group: NodeGroup::new("other").unwrap(),
        schedule: Schedule::TriggerTime(Timestamp::from_millis(DUE_MS + 2)),
        ..job("timer")
    };
    let mut scene = Scene::at_burst(level::NEWEST, BURST_JOBS, vec![timer]);
    assert_eq!(scene.unsettled(), 100);
    scene.advance_to(DUE_MS + 2);
    assert_eq!(scene.unsettled(), 0);
}

#[test]
fn pauses_end_early_enough_for_slow_ticks_to_finish_before_a_misfire() {
    let mut term = Term::begin();
    let (_stream, _inbox) = term.hello(&[]);
    for batch in 0..2 {
        term.submit_jobs((0..BURST_JOBS).map(|n| daily(&format!("{batch}-{n}"))).collect());
    }
    term.at = Timestamp::from_millis(DUE_MS);
    // Each entry with a tick takes four seconds, so the two pauses alone could last longer than `misfire_after`.
    let mut ticks = Vec::new();
    while ticks.len() < 3 {
        let mut seconds = 1;
        if let Some((entry, proposed)) = term.state.build_entry(term.now, term.at) {
            if entry.commands.contains(&Command::Tick.into()) {
                ticks.push((entry.at.as_millis() - DUE_MS) / 1_000);
                seconds = 4;
            }
            let index = term.machine.read().applied_index() + 1;
            let applied = term.machine.write().apply(index, &entry).unwrap();
            let committed = term.now + Duration::from_secs(seconds);
            term.state.handle_entry_result(committed, proposed, Ok(applied)).unwrap();
        }
        term.now += Duration::from_secs(seconds);
        term.at = term.at + Millis::from_secs(seconds);
    }
    assert_eq!(ticks, [0, 14, 22]);
}

#[test]
fn time_critical_job_that_is_due_during_a_pause_is_not_skipped() {
    let schedule = Schedule::TriggerTime(Timestamp::from_millis(DUE_MS + 5));
    let urgent =
        JobSpec { schedule, misfire: MisfirePolicy::Skip, misfire_after: Millis::new(1), ..job("urgent") };
    let mut scene = Scene::at_burst(level::NEWEST, 2 * DUE_PER_ENTRY_MAX + 100, vec![urgent]);
    assert_eq!(scene.unsettled(), DUE_PER_ENTRY_MAX + 100);
    // The first of the two remaining ticks must take the job, because the second is too late.
    scene.term.at = Timestamp::from_millis(DUE_MS + 5);
    assert!(scene.term.commit_entry().unwrap().contains(&Command::Tick));
    scene.advance_to(DUE_MS + 100);
    assert_eq!((scene.unsettled(), scene.skipped()), (0, 0));
}

#[test]
fn job_that_is_due_during_a_failover_does_not_wait_for_the_rest_of_the_burst() {
    let timer =
        JobSpec { schedule: Schedule::TriggerTime(Timestamp::from_millis(DUE_MS + 5)), ..job("timer") };
    let mut scene = Scene::at_burst(level::NEWEST, 2 * DUE_PER_ENTRY_MAX + 100, vec![timer]);
    scene.term = scene.term.next();
    scene.term.at = Timestamp::from_millis(DUE_MS + 5);
    assert_eq!(scene.unsettled(), DUE_PER_ENTRY_MAX + 101);
    scene.term.commit_entry().unwrap();
    assert_eq!(scene.unsettled(), 100, "only the rest of the burst still waits");
}

#[test]
fn gated_job_that_is_submitted_behind_many_others_during_a_pause_is_not_skipped() {
    let mut scene = Scene::at_burst(level::NEWEST, 2 * DUE_PER_ENTRY_MAX + 100, Vec::new());
    let later = |task: &str| JobSpec {
        schedule: Schedule::TriggerTime(Timestamp::from_millis(DUE_MS + 9)),
        ..job(task)
    };
    let mut urgent =
        JobSpec { misfire: MisfirePolicy::Skip, misfire_after: Millis::new(1), ..later("urgent") };
    urgent.extension.gate = Some(Box::new(JobGate::new("db".parse().unwrap(), GateKey::default())));
    let jobs = (0..1_000).map(|n| later(&format!("other {n}"))).chain([urgent]).map(Arc::new).collect();
    // The leader's loop would commit the remaining ticks before the clock could advance.
    let submit = Command::Submit(Submit::new(RequestKey::None, jobs));
    let index = scene.term.machine.read().applied_index() + 1;
    scene.term.machine.write().apply(index, &LogEntry::new(scene.term.at, [submit])).unwrap();

    scene.term.at = Timestamp::from_millis(DUE_MS + 9);
    scene.term.commit_entry().unwrap();
    assert_eq!(scene.unsettled(), 100, "only the rest of the burst still waits");
    scene.advance_to(DUE_MS + 100);
    assert_eq!((scene.unsettled(), scene.skipped()), (0, 0));
}
