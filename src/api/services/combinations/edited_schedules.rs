//! The SDKs' `schedules.put`, a submit with CONTINUE, neither adds nor loses a run, whatever it changes and whenever it comes.

use raftsman_domain::{Action, JobId, Millis, Outcome, SessionId, Timestamp};
use raftsman_jobtracker::dispatch::cron_planner::{UnplannedJob, plan};
use raftsman_protocol::{duration, pb};
use raftsman_state_machine::schema::command::{
    Complete, Completion, Dispatch, JobOperation, JobRef, Plan, RequestKey, TrackerOnline,
};
use raftsman_state_machine::schema::level::{NEWEST, URL_JOBS};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::{Command, Reply};

use super::cluster::Cluster;
use super::requests::{Mode, Request, block_on};
use crate::common::backend::Backend as _;

/// All times in this file are minutes. The first put is at minute 90.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Times {
    HourlyAt(u64),
    Every(u64),
}

/// The state of the last occurrence when the second put comes, one minute after its time.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Moment {
    Finished,
    /// No tick has created its run yet.
    Due,
    Ready,
    Executing,
    /// The execution fails after the put, and has a retry left.
    Failing,
    /// The run has finished, and the job stays suspended until minute 300.
    Suspended,
}

const RESUMED: u64 = 300;
const END: u64 = 500;

#[test]
fn put_neither_adds_nor_loses_a_run() {
    use Moment::{Due, Executing, Failing, Finished, Ready, Suspended};
    for old in [Times::HourlyAt(0), Times::Every(60)] {
        for new in [Times::HourlyAt(0), Times::HourlyAt(15), Times::Every(60), Times::Every(100)] {
            for moment in [Finished, Due, Ready, Executing, Failing, Suspended] {
                for payload in ["old", "new"] {
                    let (actual, expected) = successes(NEWEST, (old, new), moment, payload);
                    assert_eq!(
                        actual, expected,
                        "from {old:?} to {new:?} with the {payload} payload when {moment:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn below_its_level_a_changed_cron_job_drops_its_waiting_run() {
    let (actual, expected) =
        successes(URL_JOBS, (Times::HourlyAt(0), Times::HourlyAt(0)), Moment::Ready, "new");
    assert_eq!(actual, expected[1..]);
}

/// The scheduled time and the payload of each successful run.
type Successes = Vec<(u64, String)>;

/// Returns the actual and the expected successes from the last occurrence of the old schedule on.
fn successes(
    level: u32,
    (old, new): (Times, Times),
    moment: Moment,
    payload: &str,
) -> (Successes, Successes) {
    let mut case = Case::new(level);
    let job = case.put(old, "old");
    let last = if old == Times::Every(60) { 150 } else { 120 };
    case.work_until(last - 1);
    case.successes.clear();
    let has_finished = matches!(moment, Moment::Finished | Moment::Suspended);
    if has_finished {
        case.work_until(last);
    }
    case.cluster.fixture.lock().now = minute(last + 1);
    let executing = match moment {
        Moment::Finished | Moment::Due => Vec::new(),
        Moment::Ready => case.start(0),
        Moment::Executing | Moment::Failing => case.start(1),
        Moment::Suspended => {
            case.cluster.apply(vec![Command::suspend(operation(job))]);
            Vec::new()
        }
    };
    assert_eq!(case.put(new, payload), job);
    for push in &executing {
        case.end(
            push,
            if moment == Moment::Failing { Action::ExecuteException } else { Action::ExecuteSuccess },
        );
    }
    if moment == Moment::Suspended {
        case.work_until(RESUMED);
        case.cluster.apply(vec![Command::Resume(operation(job))]);
    }
    case.work_until(END);

    let is_next = |time: &u64| match (old, new) {
        (_, Times::HourlyAt(minute)) => time % 60 == minute,
        (Times::Every(_), Times::Every(interval)) => (time - last).is_multiple_of(interval),
        (Times::HourlyAt(_), Times::Every(interval)) => (time - last - 1).is_multiple_of(interval),
    };
    let from = if moment == Moment::Suspended { RESUMED + 1 } else { last + 2 };
    let of_last = if has_finished || moment == Moment::Executing { "old" } else { payload };
    let later = (from..=END).filter(is_next).map(|time| (time, payload.to_owned()));
    (case.successes, [(last, of_last.to_owned())].into_iter().chain(later).collect())
}

struct Case {
    cluster: Cluster,
    session: SessionId,
    successes: Successes,
}

impl Case {
    fn new(level: u32) -> Case {
        let cluster = Cluster::new(level);
        let online = TrackerOnline {
            node_group: "reports".parse().unwrap(),
            identity: "w".parse().unwrap(),
            incarnation: 1,
            capacity: 8,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        };
        let Reply::Online(session) = cluster.apply(vec![Command::TrackerOnline(online)])[0] else {
            unreachable!()
        };
        Case { cluster, session, successes: Vec::new() }
    }

    fn put(&self, times: Times, payload: &str) -> JobId {
        let schedule = match times {
            Times::HourlyAt(minute) => pb::job::Schedule::Cron(pb::CronSchedule {
                expression: format!("{minute} * * * *"),
                time_zone: "UTC".into(),
                ..Default::default()
            }),
            Times::Every(minutes) => pb::job::Schedule::Repeat(pb::RepeatSchedule {
                interval: Some(duration(Millis::from_secs(60 * minutes))),
                ..Default::default()
            }),
        };
        let job = pb::Job {
            node_group: "reports".into(),
            task_id: "report".into(),
            kind: "report".into(),
            payload: payload.to_owned().into(),
            schedule: Some(schedule),
            retry: Some(raftsman_domain::RetryPolicy { retries_max: 1, ..Default::default() }.into()),
            misfire_after: Some(duration(Millis::from_secs(300))),
            on_conflict: pb::OnConflict::Continue.into(),
            ..Default::default()
        };
        let request = Request::Submit(pb::SubmitRequest { jobs: vec![job], idempotency: None });
        let response = block_on(request.send(&self.cluster, Mode::Real));
        response.job.unwrap_or_else(|| panic!("{}", response.error))
    }

    /// Plans and ticks as the leader does, and starts up to `runs_max` runs.
    fn start(&self, runs_max: u32) -> Vec<Push> {
        let unplanned = self.cluster.query(|tables| {
            tables
                .indexes()
                .needs_plan()
                .map(|id| UnplannedJob::read(tables, id))
                .collect::<Result<Vec<_>, _>>()
        });
        let jobs = unplanned.iter().flatten().filter_map(|job| plan(job, self.cluster.now())).collect();
        let dispatch = Command::Dispatch(Dispatch { session: self.session, runs_max, only: None });
        match self.cluster.apply(vec![Command::Plan(Plan { jobs }), Command::Tick, dispatch]).pop() {
            Some(Reply::Dispatched(dispatched)) => dispatched.pushes,
            reply => panic!("{reply:?}"),
        }
    }

    fn end(&mut self, push: &Push, action: Action) {
        let outcome = Outcome { action, result: Default::default(), error: String::new(), retry_after: None };
        let result = Completion {
            execution: push.execution,
            run: push.run,
            outcome,
            resent: false,
            extension: Default::default(),
        };
        self.cluster.apply(vec![Command::Complete(Complete { results: vec![result] })]);
        if action == Action::ExecuteSuccess {
            let payload = String::from_utf8_lossy(&push.spec.payload).into_owned();
            self.successes.push((push.planned.as_millis() / 60_000, payload));
        }
    }

    /// Executes everything that is due up to the first second of the minute `end`.
    fn work_until(&mut self, end: u64) {
        let end = minute(end) + Millis::from_secs(1);
        loop {
            self.start(8).iter().for_each(|push| self.end(push, Action::ExecuteSuccess));
            let next = self.cluster.query(|tables| Ok(tables.indexes().next_due())).filter(|due| *due <= end);
            let now = self.cluster.now();
            self.cluster.fixture.lock().now = next.unwrap_or(end).max(now);
            if next.is_none() {
                return;
            }
        }
    }
}

fn minute(number: u64) -> Timestamp {
    Timestamp::from_millis(number * 60_000)
}

fn operation(job: JobId) -> JobOperation {
    JobOperation {
        request: RequestKey::None,
        job: JobRef::Id(job),
        expected_revision: 0,
        reason: String::new(),
    }
}
