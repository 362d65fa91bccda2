//! A state machine with virtual time, one TaskTracker, and an operator who removes obstacles but never cancels.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::str::FromStr;
use std::sync::Arc;

use raftsman_domain::{Action, JobId, JobSpec, Kind, Labels, Millis, Outcome, RunId, SessionId, Timestamp};
use raftsman_state_machine::schema::command::{
    Complete, Completion, Dispatch, RaiseLevel, RequestKey, ResumeQueue, Submit, TrackerOnline, Undrain,
};
use raftsman_state_machine::schema::extension::OnlineExtension;
use raftsman_state_machine::schema::gate::{ChangeGate, GateChange};
use raftsman_state_machine::schema::row::{ActiveRun, JobRow};
use raftsman_state_machine::schema::workflow::{Emit, WorkflowId};
use raftsman_state_machine::{
    Command, EmptyBaseStore, Envelope, LogEntry, Order, ReadRows, Reply, RunView, StateMachine,
};

use super::Case;
use super::checkpoints::{SIGNAL, signal};
use super::shapes::labels;

pub(super) const START: Timestamp = Timestamp::from_millis(1_000_000);
pub(super) const MINUTE: Millis = Millis::from_secs(60);
pub(super) const HOUR: Millis = Millis::from_secs(3600);
pub(super) const APPROVER: &str = "ann";
const SLOTS: u32 = 16;
/// A case that needs more rounds than this is stuck.
const ROUNDS_MAX: usize = 60;

pub(super) struct Cluster {
    pub(super) case: Case,
    pub(super) machine: StateMachine,
    pub(super) now: Timestamp,
    pub(super) session: SessionId,
    /// The jobs that have had the case's task id.
    pub(super) jobs: BTreeSet<JobId>,
    /// The workflows that have started and must run their cleanup.
    pub(super) started: BTreeSet<WorkflowId>,
    /// Whether an operation has stopped a run without its cleanup.
    pub(super) is_aborted: bool,
    /// The amounts that the operator saw when approving.
    pub(super) approved: BTreeSet<String>,
    pub(super) faults: BTreeMap<&'static str, String>,
}

pub(super) fn name<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

pub(super) fn submit(job: JobSpec) -> Command {
    Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(job)]))
}

impl Cluster {
    pub(super) fn new(case: Case) -> Cluster {
        let mut cluster = Cluster {
            case,
            machine: StateMachine::open(Arc::new(EmptyBaseStore)).unwrap(),
            now: START,
            session: SessionId::default(),
            jobs: BTreeSet::new(),
            started: BTreeSet::new(),
            is_aborted: false,
            approved: BTreeSet::new(),
            faults: BTreeMap::new(),
        };
        cluster.apply(Command::RaiseLevel(RaiseLevel { to: cluster.case.first_level }));
        cluster.connect(Vec::new(), Labels::new());
        cluster.create_gate();
        cluster
    }

    pub(super) fn apply(&mut self, command: impl Into<Envelope>) -> Reply {
        self.now = self.now + Millis::new(1);
        let entry = LogEntry::new(self.now, [command]);
        self.machine.apply(self.machine.applied_index() + 1, &entry).unwrap().replies.remove(0)
    }

    /// Starts the TaskTracker again, which loses its executions.
    pub(super) fn connect(&mut self, kinds: Vec<Kind>, labels: Labels) {
        let online = TrackerOnline {
            node_group: name("trade"),
            identity: name("worker"),
            incarnation: self.machine.applied_index(),
            capacity: SLOTS,
            kinds,
            held_executions: Vec::new(),
            extension: OnlineExtension {
                process: self.machine.applied_index(),
                ..OnlineExtension::default()
            },
            labels: None,
        };
        let reply = self.apply(Command::TrackerOnline(TrackerOnline { labels: Some(labels), ..online }));
        let Reply::Online(session) = reply else { panic!("{reply:?}") };
        self.session = session;
    }

    fn create_gate(&mut self) {
        if let Some(limits) = self.case.state.gate_limits() {
            self.change_gate(GateChange::Set { limits, expected_revision: None });
        }
    }

    pub(super) fn change_gate(&mut self, change: GateChange) {
        self.apply(Command::ChangeGate(Box::new(ChangeGate {
            node_group: name("trade"),
            name: name("gate"),
            change,
        })));
    }

    pub(super) fn dispatch(&mut self) {
        let reply =
            self.apply(Command::Dispatch(Dispatch { session: self.session, runs_max: SLOTS, only: None }));
        let Reply::Dispatched(dispatched) = reply else { return };
        for push in dispatched.pushes {
            self.check_push(&push);
            if push.spec.kind.as_str() == "spawn" {
                let steps = Some(self.case.steps());
                self.apply(Command::Emit(Emit {
                    execution: push.execution,
                    first: 0,
                    items: Vec::new(),
                    steps,
                }));
            }
        }
    }

    /// Ends the executions for whose kind there is an action. Returns whether there were any.
    pub(super) fn complete(&mut self, action_of: impl Fn(&str) -> Option<Action>) -> bool {
        let tables = self.machine.tables();
        let results =
            Vec::from_iter(tables.indexes().executing_after(None).filter_map(|(execution, run)| {
                let action = action_of(tables.active_run(run).unwrap()?.kind.as_str())?;
                let outcome = Outcome { action, result: "7".into(), error: String::new(), retry_after: None };
                Some(Completion { execution, run, outcome, resent: false, extension: Default::default() })
            }));
        let has_results = !results.is_empty();
        self.apply(Command::Complete(Complete { results }));
        has_results
    }

    /// Executes the ready runs. The work ends with `action`, and everything else succeeds.
    pub(super) fn execute(&mut self, action: Action) -> bool {
        self.dispatch();
        self.complete(|kind| Some(if kind == "work" { action } else { Action::ExecuteSuccess }))
    }

    pub(super) fn remove_obstacles(&mut self) {
        self.connect(Vec::new(), labels());
        self.apply(Command::Undrain(Undrain { node_group: name("trade"), identity: name("worker") }));
        self.apply(Command::ResumeQueue(ResumeQueue { node_group: name("trade") }));
        self.create_gate();
    }

    /// Resumes, approves, signals, executes and waits until no run is active.
    pub(super) fn finish(&mut self, action: Action) {
        for _ in 0..ROUNDS_MAX {
            let mut runs = self.active_runs();
            if runs.is_empty() {
                return;
            }
            for (run, _) in
                runs.iter().filter(|(_, live)| live.parked().is_some_and(|wait| wait.signal.is_some()))
            {
                self.apply(signal(*run, SIGNAL));
            }
            runs.retain(|(run, _)| self.job(run.job).is_some_and(|job| job.suspended.is_some()));
            for (run, _) in &runs {
                self.release(run.job, Command::Resume);
            }
            if self.case.state.gate_limits().is_some_and(|limits| limits.halt_on_failure) {
                self.change_gate(GateChange::Release { key: Default::default() });
            }
            // Short waits keep the timeout of a workflow from hiding that it is stuck.
            if !self.execute(action) {
                self.now = self.now + MINUTE;
                self.apply(Command::Tick);
            }
        }
        let stuck = Vec::from_iter(self.active_runs().iter().map(|(run, _)| (*run, self.causes(*run))));
        self.require(false, "every run can end", stuck);
    }

    pub(super) fn job(&self, id: JobId) -> Option<Arc<JobRow>> {
        self.machine.tables().job(id).unwrap()
    }

    /// Returns the runs of a job, newest first.
    pub(super) fn runs(&self, job: JobId) -> Vec<RunView> {
        self.machine.tables().runs(job, Order::Newest, None, 100).unwrap().rows
    }

    /// Returns the active runs of the case, each parent before its children.
    pub(super) fn active_runs(&self) -> Vec<(RunId, Arc<ActiveRun>)> {
        let tables = self.machine.tables();
        let mut pending = Vec::from_iter(self.jobs.iter().flat_map(|job| self.runs(*job)).map(|run| run.id));
        let mut found = Vec::new();
        while let Some(run) = pending.pop() {
            found.extend(tables.active_run(run).unwrap().map(|live| (run, live)));
            pending.extend(tables.indexes().workflows().children_after(run, RunId::default()));
        }
        found
    }

    /// Returns the name of the step that created a job, which is empty for a root.
    pub(super) fn step_of(&self, job: JobId) -> String {
        self.job(job)
            .and_then(|job| Some(job.spec.extension.parent.as_ref()?.step.to_string()))
            .unwrap_or_default()
    }
}
