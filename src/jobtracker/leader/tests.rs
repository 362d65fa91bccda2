//! Tests a leader term without Raft. Each scenario applies or rejects the proposed entries directly.

mod bursts;
mod delivery;
mod identities;
mod isolation;
mod lost_executions;
mod overdue_plans;
mod process_holds;
mod routes;
mod samples;
mod traits;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use raftsman_dispatch::DispatchConfig;
use raftsman_domain::{
    Action, BizLogLevel, BizLogLine, Clock, ExecutionId, Identity, JobSpec, Kind, Labels, Millis, NodeGroup,
    RepeatSchedule, Schedule, SystemClock, TaskId, Timestamp,
};
use raftsman_state_machine::schema::command::{
    Cancel, Complete, Completion, JobRef, RaiseLevel, Reclaim, ReclaimReason, RequestKey, Return, SetLimits,
    Submit,
};
use raftsman_state_machine::schema::level;
use raftsman_state_machine::schema::limits::Limits;
use raftsman_state_machine::{BaseError, BaseStore, Command, RawRow, Reply, StateMachine};
use raftsman_storage::MachineLock;
use tokio::sync::{mpsc, oneshot};

use super::admission::queues;
use super::term::{LeaderState, ProposalOutcome, ToLeader};
use super::{AdmissionControl, AdmissionQueue, QueueCapacities};
use crate::session_messages::{ExecutionResult, FromTracker, Hello, LogLines, ToTracker};

/// An empty base store, to which nothing is ever flushed.
#[derive(Debug)]
struct EmptyBase;

impl BaseStore for EmptyBase {
    fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        Ok(None)
    }

    fn scan(&self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(Vec::new())
    }

    fn scan_back(&self, _: &[u8], _: &[u8], _: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(Vec::new())
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}

struct Term {
    machine: Arc<MachineLock>,
    state: LeaderState,
    disk_low: Arc<AtomicBool>,
    admission: AdmissionControl,
    now: Instant,
    at: Timestamp,
    next_stream: u64,
    /// The process number that the next hello sends.
    process: u64,
    traits: raftsman_domain::TrackerTraits,
    secret_kinds: BTreeSet<Kind>,
}

impl Term {
    fn begin() -> Term {
        Term::begin_at(level::NEWEST)
    }

    fn begin_at(level: u32) -> Term {
        let machine =
            Arc::new(MachineLock::new(StateMachine::open(Arc::new(EmptyBase)).expect("an empty base")));
        let mut term = Term::of(machine, Timestamp::from_millis(1_000));
        term.propose(Command::RaiseLevel(RaiseLevel { to: level }));
        term
    }

    fn of(machine: Arc<MachineLock>, at: Timestamp) -> Term {
        let now = SystemClock.monotonic();
        let timeouts = DispatchConfig {
            reclaim_after: Duration::from_secs(10),
            out_of_contact_max: Duration::from_secs(60),
            terminate_grace: Duration::from_secs(10),
        };
        let minute = Millis::from_secs(60);
        let disk_low = Arc::new(AtomicBool::new(false));
        let shared_disk_low = Arc::clone(&disk_low);
        let state = LeaderState::recover(1, Arc::clone(&machine), timeouts, minute, shared_disk_low, now)
            .expect("in-memory storage cannot fail");
        Term {
            machine,
            state,
            disk_low,
            admission: AdmissionControl::new(QueueCapacities::default()),
            now,
            at,
            next_stream: 1,
            process: 0,
            traits: Default::default(),
            secret_kinds: BTreeSet::new(),
        }
    }

    /// Starts the next leader's term, which has only the tables.
    fn next(self) -> Term {
        Term::of(self.machine, self.at)
    }

    fn send(&mut self, message: ToLeader) {
        self.state.handle(self.now, message).expect("in-memory storage cannot fail");
    }

    /// Commits entries until nothing is left to propose, and returns their commands.
    fn commit(&mut self) -> Vec<Command> {
        std::iter::from_fn(|| self.commit_entry()).flatten().collect()
    }

    /// Lets time pass, and commits the entries before and after it.
    fn wait(&mut self, seconds: u64) {
        self.commit();
        self.now += Duration::from_secs(seconds);
        self.state.tick(self.now);
        self.commit();
    }

    /// Commits one entry, if there is anything to propose, and returns its commands.
    fn commit_entry(&mut self) -> Option<Vec<Command>> {
        let (entry, proposed) = self.state.build_entry(self.now, self.at)?;
        let applied = {
            let mut machine = self.machine.write();
            let index = machine.applied_index() + 1;
            machine.apply(index, &entry).expect("in-memory storage cannot fail")
        };
        self.state
            .handle_entry_result(self.now, proposed, Ok(applied))
            .expect("in-memory storage cannot fail");
        Some(entry.commands.into_iter().map(|it| it.command).collect())
    }

    fn propose(&mut self, command: Command) -> Reply {
        let permit = self
            .admission
            .try_acquire(AdmissionQueue::Request, queues::weight(&command.clone().into()))
            .expect("the queue has capacity");
        let (reply, mut response) = oneshot::channel();
        self.send(ToLeader::Propose {
            queue: AdmissionQueue::Request,
            envelope: command.into(),
            permit,
            reply,
        });
        self.commit();
        match response.try_recv().expect("the command has a result") {
            ProposalOutcome::Applied { reply, .. } => reply,
            other => panic!("{other:?}"),
        }
    }

    fn submit(&mut self, task: &str) {
        self.submit_all([task]);
    }

    fn submit_all(&mut self, tasks: impl IntoIterator<Item = impl AsRef<str>>) {
        self.submit_jobs(tasks.into_iter().map(|task| job(task.as_ref())).collect());
    }

    fn submit_jobs(&mut self, jobs: Vec<JobSpec>) {
        let jobs = jobs.into_iter().map(Arc::new).collect();
        self.propose(Command::Submit(Submit::new(RequestKey::None, jobs)));
    }

    fn cancel(&mut self, task: &str) -> Reply {
        let job = JobRef::Key(NodeGroup::new("g").expect("a name"), TaskId::new(task).expect("a name"));
        self.propose(Command::Cancel(Cancel {
            request: RequestKey::None,
            job,
            reason: String::new(),
            rejects_approval: false,
        }))
    }

    /// Delivers a message from a TaskTracker's stream.
    fn receive(&mut self, stream: u64, message: FromTracker) {
        let permit =
            self.admission.try_acquire(AdmissionQueue::Completion, 1).expect("the queue has capacity");
        self.send(ToLeader::FromTracker { stream, message, permit });
    }

    /// Connects a TaskTracker with two slots. Returns its stream number and the receiver of its messages.
    fn hello(&mut self, running: &[ExecutionId]) -> (u64, mpsc::Receiver<ToTracker>) {
        self.hello_of("g", 7, running)
    }

    /// Connects the TaskTracker `w1` of `group` with the given start number.
    fn hello_of(
        &mut self,
        group: &str,
        start: u64,
        running: &[ExecutionId],
    ) -> (u64, mpsc::Receiver<ToTracker>) {
        self.hello_as("w1", group, start, running)
    }

    fn hello_as(
        &mut self,
        identity: &str,
        group: &str,
        start: u64,
        running: &[ExecutionId],
    ) -> (u64, mpsc::Receiver<ToTracker>) {
        self.hello_with((identity, group, start), running, Labels::new())
    }

    fn hello_with(
        &mut self,
        (identity, group, start): (&str, &str, u64),
        running: &[ExecutionId],
        labels: Labels,
    ) -> (u64, mpsc::Receiver<ToTracker>) {
        let (outbox, inbox) = mpsc::channel(64);
        let stream = self.next_stream;
        self.next_stream += 1;
        let hello = Hello {
            node_group: NodeGroup::new(group).expect("a name"),
            identity: Identity::new(identity).expect("a name"),
            start,
            process: self.process,
            traits: self.traits,
            secret_kinds: self.secret_kinds.clone(),
            handler_kinds: BTreeSet::new(),
            stream_number: stream,
            capacity: 2,
            kinds: BTreeSet::new(),
            labels,
            running: running.iter().copied().collect(),
            unacknowledged: BTreeSet::new(),
            draining: false,
        };
        self.send(ToLeader::Hello { hello, outbox, stream });
        (stream, inbox)
    }
}

fn job(task: &str) -> JobSpec {
    let names = (NodeGroup::new("g"), TaskId::new(task), Kind::new("k"));
    let (Ok(group), Ok(task), Ok(kind)) = names else { panic!("invalid test names") };
    JobSpec::new(group, task, kind)
}

fn pushed(inbox: &mut mpsc::Receiver<ToTracker>) -> Vec<ExecutionId> {
    let mut executions = Vec::new();
    while let Ok(message) = inbox.try_recv() {
        if let ToTracker::Push { pushes, .. } = message {
            executions.extend(pushes.iter().map(|push| push.execution));
        }
    }
    executions
}

fn success(execution: ExecutionId) -> FromTracker {
    let outcome = raftsman_domain::Outcome {
        action: Action::ExecuteSuccess,
        result: Bytes::new(),
        error: String::new(),
        retry_after: None,
    };
    FromTracker::Completed {
        results: vec![ExecutionResult {
            execution,
            run: None,
            outcome,
            error_origin: None,
            dismissed: false,
            resent: false,
            took: Some(Millis::new(5)),
        }],
        lines: Vec::new(),
        has_room: true,
    }
}

#[test]
fn full_tasktracker_gets_work_again_after_its_first_result() {
    let mut term = Term::begin();
    let (_, mut inbox) = term.hello(&[]);
    term.commit();
    ["a", "b", "c"].iter().for_each(|task| term.submit(task));
    let running = pushed(&mut inbox);
    assert_eq!(running.len(), 2, "one run per slot");

    let mut term = term.next();
    let (stream, mut inbox) = term.hello(&running);
    term.commit();
    term.receive(stream, FromTracker::Accepting(false));
    term.commit();
    assert_eq!(pushed(&mut inbox), []);
    term.receive(stream, success(running[0]));
    term.commit();
    assert_eq!(pushed(&mut inbox).len(), 1);
}

#[test]
fn slot_that_is_freed_without_a_message_of_its_session_is_filled() {
    let mut term = Term::begin();
    let (_, mut inbox) = term.hello(&[]);
    term.commit();
    term.submit_all(["a", "b", "c", "d", "e"]);
    let running = pushed(&mut inbox);
    term.propose(Command::Reclaim(Reclaim { executions: vec![running[0]], reason: ReclaimReason::TimedOut }));
    let third = pushed(&mut inbox);
    assert_eq!(third.len(), 1, "after a timeout");

    let FromTracker::Completed { mut results, .. } = success(third[0]) else { unreachable!() };
    let result = Completion {
        execution: third[0],
        run: Default::default(),
        outcome: results.remove(0).outcome,
        resent: false,
        extension: Default::default(),
    };
    term.propose(Command::Complete(Complete { results: vec![result] }));
    assert_eq!(pushed(&mut inbox).len(), 1, "after a result without a session");

    term.cancel("b");
    term.propose(Command::Return(Return { executions: vec![running[1]], started: true }));
    assert_eq!(pushed(&mut inbox).len(), 1, "after the return of a cancelled run");
}

#[test]
fn run_cancelled_before_its_push_arrived_is_not_pushed_again() {
    let mut term = Term::begin();
    let (stream, inbox) = term.hello(&[]);
    term.commit();
    term.submit("a");
    drop(inbox);
    term.send(ToLeader::Detached { stream });
    assert!(matches!(term.cancel("a"), Reply::Cancelled(_)));

    let mut term = term.next();
    let (stream, mut inbox) = term.hello(&[]);
    term.commit();
    let asked = std::iter::from_fn(|| inbox.try_recv().ok()).filter_map(|message| match message {
        ToTracker::Push { .. } => panic!("a cancelled run must not be pushed"),
        ToTracker::Ask(executions) => Some(executions),
        _ => None,
    });
    term.receive(stream, FromTracker::Unknown(asked.flatten().collect()));
    term.commit();
    let machine = term.machine.read();
    assert_eq!(machine.tables().indexes().executing(), 0, "the run must have reached its final state");
}

#[test]
fn stream_closed_during_hello_holds_no_identity_and_gets_no_work() {
    let mut term = Term::begin();
    let (stream, inbox) = term.hello(&[]);
    drop(inbox);
    term.send(ToLeader::Detached { stream });
    term.commit();
    term.submit("a");
    let (_, mut inbox) = term.hello(&[]);
    term.commit();
    assert_eq!(pushed(&mut inbox).len(), 1);
}

#[test]
fn due_runs_are_dispatched_in_the_same_entry_as_the_tick() {
    let mut term = Term::begin();
    let (_, mut inbox) = term.hello(&[]);
    term.commit();
    let due = term.at + Millis::from_secs(5);
    let repeat = RepeatSchedule { interval: Millis::from_secs(60), count: None, first: Some(due) };
    let schedules = [("once", Schedule::TriggerTime(due)), ("repeat", Schedule::Repeat(repeat))];
    term.submit_jobs(schedules.map(|(task, schedule)| JobSpec { schedule, ..job(task) }).into());
    assert_eq!(pushed(&mut inbox), []);
    term.at = due;
    let committed = term.commit_entry().expect("something is due");
    assert!(matches!(committed[..], [Command::Tick, Command::Dispatch(_)]), "{committed:?}");
    assert_eq!(pushed(&mut inbox).len(), 2);
    assert!(term.commit_entry().is_none(), "nothing is left to dispatch");
}

#[test]
fn log_lines_are_acknowledged_up_to_the_last_received() {
    let mut term = Term::begin();
    let (stream, mut inbox) = term.hello(&[]);
    term.commit();
    term.submit("a");
    let execution = pushed(&mut inbox)[0];
    let line = |text: &str| BizLogLine { at: term.at, level: BizLogLevel::Info, text: text.into() };
    let lines = LogLines { execution, first: 4, lines: vec![line("four"), line("five")] };
    term.receive(stream, FromTracker::BizLogs(vec![lines]));
    term.commit();
    let acks = std::iter::from_fn(|| inbox.try_recv().ok()).find_map(|message| match message {
        ToTracker::BizLogsAck(acks) => Some(acks),
        _ => None,
    });
    assert_eq!(acks, Some(vec![(execution, 5)]));
}

#[test]
fn last_log_lines_precede_their_result_in_one_entry() {
    let mut term = Term::begin();
    let (stream, mut inbox) = term.hello(&[]);
    term.commit();
    term.submit("a");
    let execution = pushed(&mut inbox)[0];
    let FromTracker::Completed { results, has_room, .. } = success(execution) else { unreachable!() };
    let line = BizLogLine { at: term.at, level: BizLogLevel::Info, text: "one".into() };
    let lines = vec![LogLines { execution, first: 1, lines: vec![line] }];
    term.receive(stream, FromTracker::Completed { results, lines, has_room });
    let committed = term.commit_entry().expect("the result is queued");
    assert!(matches!(committed[..], [Command::BizLog(_), Command::Complete(_), ..]), "{committed:?}");
}

#[test]
fn leader_backs_off_after_raft_rejects_an_entry() {
    let mut term = Term::begin();
    let (_, _inbox) = term.hello(&[]);
    let (_, proposed) = term.state.build_entry(term.now, term.at).expect("the hello");
    term.state
        .handle_entry_result(term.now, proposed, Err(ProposalOutcome::NotApplied))
        .expect("in-memory storage cannot fail");
    let (_, _inbox) = term.hello(&[]);
    assert!(term.state.build_entry(term.now, term.at).is_none());
    assert!(term.state.next_tick() > term.now);
    let later = term.now + Duration::from_secs(1);
    assert!(term.state.build_entry(later, term.at).is_some());
}

#[test]
fn cleanup_waits_for_backlog_unless_disk_is_low() {
    for (waiting, disk_low, should_purge) in [(10_010, false, false), (10_010, true, true), (10, false, true)]
    {
        let mut term = Term::begin();
        term.disk_low.store(disk_low, Ordering::Relaxed);
        term.submit_all((0..waiting).map(|task| task.to_string()));
        let (stream, mut inbox) = term.hello(&[]);
        term.commit();
        let running = pushed(&mut inbox);
        // The first cleanup is due ten seconds after the term began.
        term.now += Duration::from_millis(9_999);
        term.receive(stream, success(running[0]));
        term.commit();
        assert_eq!(pushed(&mut inbox).len(), 1);
        term.now += Duration::from_millis(1);
        term.state.tick(term.now);
        let purged = term.commit().iter().any(|command| matches!(command, Command::Expire));
        assert_eq!(purged, should_purge, "{waiting} waiting, disk low: {disk_low}");
    }
}

#[test]
fn submissions_are_throttled_only_while_a_backlog_drains() {
    let mut term = Term::begin();
    let mut batches = 0..;
    let mut submits_in_an_entry = |term: &mut Term| {
        for batch in batches.by_ref().take(3) {
            let jobs = (0..256).map(|n| Arc::new(job(&format!("{batch}-{n}")))).collect();
            let command = Command::Submit(Submit::new(RequestKey::None, jobs));
            let (permit, (reply, _)) =
                (term.admission.try_acquire(AdmissionQueue::Request, 1).unwrap(), oneshot::channel());
            term.send(ToLeader::Propose {
                queue: AdmissionQueue::Request,
                envelope: command.into(),
                permit,
                reply,
            });
        }
        let submits = |all: Vec<Command>| all.iter().filter(|one| matches!(one, Command::Submit(_))).count();
        (submits(term.commit_entry().unwrap()), submits(term.commit()))
    };
    assert_eq!(submits_in_an_entry(&mut term), (3, 0), "nothing is ready");
    assert_eq!(submits_in_an_entry(&mut term), (3, 0), "there is no TaskTracker");
    let _tracker = term.hello(&[]);
    term.commit();
    assert_eq!(submits_in_an_entry(&mut term), (1, 2));
}

#[test]
fn old_run_search_runs_one_at_a_time() {
    let mut term = Term::begin();
    let limits = Limits { finished_runs_max: 1, ..Limits::default() };
    term.propose(Command::SetLimits(SetLimits { limits, expected: None }));
    let is_searched = |term: &mut Term, task: &str| {
        for task in [format!("{task}1"), format!("{task}2")] {
            term.submit(&task);
            term.cancel(&task);
        }
        term.now += Duration::from_secs(10);
        term.state.tick(term.now);
        (term.state.begin_search(), term.commit().contains(&Command::Expire))
    };
    assert_eq!(is_searched(&mut term, "b"), (true, false));
    assert_eq!(is_searched(&mut term, "c"), (false, false), "a second search would find the same runs");
    term.send(ToLeader::SearchResult(None));
    let (_, proposed) = term.state.build_entry(term.now, term.at).expect("the search result is proposed");
    term.state
        .handle_entry_result(term.now, proposed, Err(ProposalOutcome::Unknown))
        .expect("in-memory storage cannot fail");
    assert_eq!(is_searched(&mut term, "d"), (true, false), "an unknown outcome also ends the search");
    term.send(ToLeader::SearchResult(None));
    assert!(term.commit().contains(&Command::Expire));
}

#[test]
fn tasktracker_cannot_end_executions_of_another_group() {
    let mut term = Term::begin();
    let (owner, mut inbox) = term.hello(&[]);
    let (other, _inbox) = term.hello_of("other", 7, &[]);
    term.commit();
    term.submit("a");
    let running = pushed(&mut inbox);
    term.receive(other, success(running[0]));
    term.receive(other, FromTracker::Returned { executions: running.clone(), began: false });
    term.commit();
    assert_eq!(
        term.machine.read().tables().indexes().executing(),
        1,
        "another TaskTracker must not end the execution"
    );
    term.receive(owner, success(running[0]));
    term.commit();
    assert_eq!(term.machine.read().tables().indexes().executing(), 0);
}

/// Otherwise a poison job would crash the same unrelated runs each time, until all of them are dead.
#[test]
fn run_reclaimed_twice_runs_alone() {
    for level in [level::FLOOR, level::NEWEST] {
        let mut term = Term::begin_at(level);
        let (mut stream, mut inbox) = term.hello(&[]);
        term.commit();
        ["a", "b"].iter().for_each(|task| term.submit(task));
        assert_eq!(pushed(&mut inbox).len(), 2);
        for (start, together) in [(8, 2), (9, 1)] {
            // The process died, and its successor does not know these executions.
            term.send(ToLeader::Detached { stream });
            (stream, inbox) = term.hello_of("g", start, &[]);
            term.wait(2);
            assert_eq!(pushed(&mut inbox).len(), together, "level {level}, start {start}");
        }
        term.submit("c");
        assert_eq!(pushed(&mut inbox), [], "a quarantined TaskTracker receives no later runs either");
    }
}

#[test]
fn suspects_occupy_a_quarter_of_the_tasktrackers_and_other_runs_pass_them() {
    let mut term = Term::begin();
    term.submit_all((0..8).map(|n| format!("suspect{n}")));
    // Four TaskTrackers with two slots each take all eight runs and restart, twice.
    let mut trackers: Vec<(u64, mpsc::Receiver<ToTracker>)> = Vec::new();
    for start in 1..=3 {
        trackers.drain(..).for_each(|(stream, _)| term.send(ToLeader::Detached { stream }));
        trackers.extend((0..4).map(|n| term.hello_as(&format!("w{n}"), "g", start, &[])));
        term.wait(2);
    }
    let mut pushes = |term: &mut Term| {
        term.commit();
        let mut pushes: Vec<_> =
            trackers.iter_mut().map(|(stream, inbox)| (*stream, pushed(inbox))).collect();
        pushes.retain(|(_, executions)| !executions.is_empty());
        pushes
    };
    let counts =
        |pushes: &[(u64, Vec<ExecutionId>)]| pushes.iter().map(|(_, it)| it.len()).collect::<Vec<_>>();
    let suspects = pushes(&mut term);
    assert_eq!(counts(&suspects), [1], "one of four TaskTrackers is quarantined");

    term.submit_all((0..20).map(|n| format!("ordinary{n}")));
    let ordinary = pushes(&mut term);
    assert_eq!(counts(&ordinary), [2, 2, 2], "the other three are full");
    assert!(ordinary.iter().all(|(stream, _)| *stream != suspects[0].0));

    term.receive(suspects[0].0, success(suspects[0].1[0]));
    assert_eq!(counts(&pushes(&mut term)), [1], "the next suspect runs alone");
}

#[test]
fn quarantine_stalls_the_only_tasktracker_for_a_limited_time_in_new_clusters() {
    for (is_upgraded, has_other_worker) in [(false, false), (true, false), (false, true)] {
        let mut term = Term::begin_at(if is_upgraded { 17 } else { level::NEWEST });
        term.propose(Command::RaiseLevel(RaiseLevel { to: level::NEWEST }));
        term.submit_all(["suspect", "second suspect"]);
        let (mut stream, mut inbox) = term.hello_as("w1", "g", 1, &[]);
        for start in 2..=3 {
            term.wait(2);
            term.send(ToLeader::Detached { stream });
            (stream, inbox) = term.hello_as("w1", "g", start, &[]);
        }
        term.wait(2);
        assert_eq!(pushed(&mut inbox).len(), 1, "the suspect runs alone");
        let other = has_other_worker.then(|| term.hello_as("w2", "g", 1, &[]));
        term.submit_all((0..5).map(|n| format!("ordinary{n}")));
        let mut pushes_after = |seconds: u64| {
            for _ in 0..seconds {
                term.state.on_process_resumed(term.now);
                term.wait(1);
            }
            pushed(&mut inbox).len()
        };
        assert_eq!(pushes_after(55), 0);
        assert_eq!(pushes_after(10), usize::from(!is_upgraded && other.is_none()));
        let machine = term.machine.read();
        let indexes = machine.tables().indexes();
        assert!(
            indexes.ready(&NodeGroup::new("g").unwrap()).unwrap().has_suspects(),
            "the second suspect waits"
        );
    }
}

#[test]
fn a_large_report_of_results_becomes_commands_that_replicas_can_decode() {
    let mut term = Term::begin();
    let (stream, _inbox) = term.hello(&[]);
    term.commit();
    let FromTracker::Completed { mut results, lines, has_room } = success(ExecutionId::from_u64(1)) else {
        unreachable!()
    };
    results[0].outcome.result = vec![0; raftsman_domain::limits::RESULT_BYTES_MAX].into();
    term.receive(stream, FromTracker::Completed { results: vec![results[0].clone(); 300], lines, has_room });
    let mut completed = 0;
    for command in term.commit() {
        let decoded = raftsman_state_machine::schema::codec::decode_command(
            raftsman_state_machine::schema::codec::encode_command(&command.into()),
        );
        if let Command::Complete(complete) = decoded.expect("replicas can decode it").command {
            completed += complete.results.len();
        }
    }
    assert_eq!(completed, 300);
}
