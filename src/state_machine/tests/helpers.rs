//! The operations on the fixture that tests of all topics use. Most need the TaskTracker of [`Fixture::with_tracker`].

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, Identity, JobId, JobPatch, JobSpec, Kind, Millis, NodeGroup, Outcome, RunId, SessionId, TaskId,
};

use crate::fixture::Fixture;
use crate::schema::codec::{decode_command, encode_command};
use crate::schema::command::{
    Cancel, Complete, Completion, Dispatch, JobOperation, JobRef, OfflineReason, RequestKey, Submit,
    Terminate, TrackerOffline, TrackerOnline, Update,
};
use crate::schema::level::{FIRST, NEWEST};
use crate::schema::reply::{Push, SubmitReply, UpdateReply};
use crate::schema::row::{ActiveRun, FinalState, HistoryRow, Row};
use crate::{Command, Envelope, Key, LogEntry, ReadRows, Reply};

const SLOTS: u32 = 64;

impl Fixture {
    /// Returns a fixture with the TaskTracker `w` in the node group `trade`.
    pub(super) fn with_tracker() -> Fixture {
        Fixture::with_tracker_at(NEWEST)
    }

    pub(super) fn with_tracker_at(level: u32) -> Fixture {
        let mut it = Fixture::at_level(level);
        it.entry(Vec::<Command>::new());
        it.connect("w");
        it
    }

    /// Returns a fixture for a log that raises the feature level itself.
    pub(super) fn for_replay() -> Fixture {
        Fixture::at_level(FIRST).checked_at_the_end()
    }

    pub(super) fn replay(log: &[(u64, LogEntry)]) -> Fixture {
        let mut it = Fixture::for_replay();
        log.iter().for_each(|(index, entry)| drop(it.apply_at(*index, entry.clone())));
        it
    }

    pub(super) fn session(&self) -> SessionId {
        self.names.sessions["w"]
    }

    /// Advances the clock without an entry.
    pub(super) fn advance_ms(&mut self, millis: u64) {
        self.now = self.now + Millis::new(millis);
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.now = self.now + Millis::from_secs(seconds);
        self.entry(vec![Command::Tick, Command::Expire]);
    }

    pub(super) fn connect(&mut self, identity: &str) -> SessionId {
        let reply = self.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(),
            identity: Identity::new(identity).unwrap(),
            incarnation: self.machine.applied_index(),
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        }));
        let Reply::Online(session) = reply else { panic!("{reply:?}") };
        session
    }

    /// Replaces the TaskTracker, so that its executions are reclaimed.
    pub(super) fn lose_tracker(&mut self) {
        self.run(Command::TrackerOffline(TrackerOffline {
            session: self.session(),
            reason: OfflineReason::Silent,
        }));
        self.connect("w");
    }

    pub(super) fn submit(&mut self, spec: JobSpec) -> RunId {
        let jobs = vec![Arc::new(spec)];
        let reply = self.run(Command::Submit(Submit::new(RequestKey::None, jobs)));
        let Reply::Submitted(results) = &reply else { panic!("{reply:?}") };
        let (SubmitReply::Accepted(job) | SubmitReply::Replaced(job, _)) = results[0] else {
            panic!("{reply:?}")
        };
        RunId { job, number: 0 }
    }

    pub(super) fn dispatch_on(&mut self, session: SessionId) -> Vec<Push> {
        pushes(self.entry(vec![Command::Tick, dispatch(session)]).remove(1))
    }

    pub(super) fn dispatch(&mut self) -> Vec<Push> {
        self.dispatch_on(self.session())
    }

    pub(super) fn complete(&mut self, push: &Push, action: Action) {
        self.run(Command::Complete(Complete { results: vec![completion(push, action)] }));
    }

    pub(super) fn get(&self, key: &Key) -> Option<Row> {
        self.machine.tables().get(key).unwrap()
    }

    pub(super) fn active(&self, run: RunId) -> Option<Arc<ActiveRun>> {
        if let Some(Row::Active(active)) = self.get(&Key::Active(run)) { Some(active) } else { None }
    }

    pub(super) fn ended(&self, run: RunId) -> Arc<HistoryRow> {
        let Some(Row::History(row)) = self.get(&Key::History(run)) else { panic!("run {run} has not ended") };
        row
    }

    pub(super) fn final_state(&self, run: RunId) -> FinalState {
        self.ended(run).final_state
    }

    /// Starts the only run that is due.
    #[track_caller]
    pub(super) fn only_push(&mut self) -> Push {
        let mut pushes = self.dispatch();
        assert_eq!(pushes.len(), 1, "{pushes:?}");
        pushes.remove(0)
    }

    #[track_caller]
    pub(super) fn update(&mut self, job: JobId, patch: JobPatch) {
        let reply = self.run(update(job, patch));
        assert!(matches!(reply, Reply::Updated(UpdateReply::Updated(..))), "{reply:?}");
    }
}

pub(super) fn group() -> NodeGroup {
    NodeGroup::new("trade").unwrap()
}

pub(super) fn plain_job(task: &str) -> JobSpec {
    JobSpec::new(group(), TaskId::new(task).unwrap(), Kind::new("plain").unwrap())
}

pub(super) fn pushes(reply: Reply) -> Vec<Push> {
    let Reply::Dispatched(dispatched) = reply else { panic!("{reply:?}") };
    dispatched.pushes
}

/// The result is the job's kind.
pub(super) fn completion(push: &Push, action: Action) -> Completion {
    let error = if action == Action::ExecuteSuccess { "" } else { "disk full" };
    let result = Bytes::from(push.spec.kind.to_string());
    let outcome = Outcome { action, result, error: error.into(), retry_after: None };
    Completion {
        execution: push.execution,
        run: push.run,
        outcome,
        resent: false,
        extension: Default::default(),
    }
}

pub(super) fn dispatch(session: SessionId) -> Command {
    Command::Dispatch(Dispatch { session, runs_max: SLOTS, only: None })
}

pub(super) fn cancel(job: JobId) -> Command {
    Command::Cancel(Cancel {
        request: RequestKey::None,
        job: JobRef::Id(job),
        reason: String::new(),
        rejects_approval: false,
    })
}

pub(super) fn terminate(run: RunId) -> Command {
    Command::Terminate(Terminate { request: RequestKey::None, run, reason: String::new(), cleanup: false })
}

pub(super) fn operation(job: JobId) -> JobOperation {
    JobOperation {
        request: RequestKey::None,
        job: JobRef::Id(job),
        expected_revision: 0,
        reason: String::new(),
    }
}

pub(super) fn update(job: JobId, patch: JobPatch) -> Command {
    let (request, job, patch) = (RequestKey::None, JobRef::Id(job), Some(Box::new(patch)));
    Command::Update(Update { request, job, expected_revision: 0, patch, reason: "by hand".into() })
}

/// Encodes a command or an envelope, and asserts that its bytes decode to the same.
pub(super) fn round_trip(command: &(impl Clone + Into<Envelope>)) -> Bytes {
    let envelope = command.clone().into();
    let bytes = encode_command(&envelope);
    assert_eq!(decode_command(bytes.clone()), Ok(envelope));
    bytes
}
