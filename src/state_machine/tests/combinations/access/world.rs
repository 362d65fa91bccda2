//! The state machine with its admin and workers, and the oracle that watches them.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{
    Action, ExecutionId, Identity, Item, JobId, JobPatch, JobSpec, Millis, Outcome, RunId, SessionId, Step,
    TaskId,
};

use super::calls::{apply, update};
use super::coverage::describe;
use super::definitions::{
    APPROVAL, CHECK, Generator, MARK, NEEDS, Revisions, SECRET, SPAWN, Token, group, step, workflow,
};
use super::{Checks, Dice, Fault};
use crate::fixture::Fixture;
use crate::schema::checkpoint::{CheckpointOperation, CheckpointReply, WriteCheckpoint};
use crate::schema::command::{Complete, Completion, Dispatch, Terminate, TrackerOnline};
use crate::schema::job_set::JobDefinition;
use crate::schema::level::CHECKPOINTS;
use crate::schema::reply::{Push, Rejection, UpdateReply};
use crate::schema::row::{ActiveRun, Row};
use crate::schema::workflow::Emit;
use crate::tests::helpers::{cancel, operation};
use crate::{Command, Envelope, Key, ReadRows, Reply};

const SLOTS: u32 = 16;
pub(super) const SIGNAL: &str = "input";

pub(super) struct World {
    pub(super) fixture: Fixture,
    pub(super) dice: Dice,
    pub(super) token: Token,
    pub(super) revisions: Revisions,
    /// The admin's job, followed by the others that the token has created.
    pub(super) roots: Vec<JobId>,
    pub(super) faults: BTreeSet<Fault>,
    pub(super) reached: BTreeSet<String>,
    pub(super) story: Vec<String>,
    /// Whether the token could update the admin's job at any time.
    pub(super) was_open: bool,
    is_open: bool,
    sessions: Vec<SessionId>,
    approvals: u32,
    passed_checks: u32,
    deployments: u32,
}

impl World {
    pub(super) fn new(mut dice: Dice, checks: Checks) -> World {
        let token = dice.pick(&[Token::ForGroups, Token::ForGroups, Token::ForKinds, Token::WithoutScripts]);
        let revisions =
            Generator { dice: &mut dice, token, has_composition: checks == Checks::Current }.revisions();
        let is_open = dice.one_in(4);
        let first = Arc::new(if is_open { &revisions.open } else { &revisions.restricted }.clone());
        first.check().unwrap();
        let mut world = World {
            fixture: Fixture::at_level(checks.first_level()).checked_at_the_end(),
            story: vec![format!(
                "{checks:?}, {token:?}, open at first: {is_open}, {}",
                describe(&revisions.restricted)
            )],
            dice,
            token,
            revisions,
            roots: Vec::new(),
            faults: BTreeSet::new(),
            reached: BTreeSet::new(),
            is_open,
            was_open: is_open,
            sessions: Vec::new(),
            approvals: 0,
            passed_checks: 0,
            deployments: 0,
        };
        world.sessions = ["own", "side", "prod"].map(|name| world.connect(name, None)).into();
        let of_handlers = world.connect("own", Some(super::definitions::HANDLER));
        world.sessions.push(of_handlers);
        world.run(apply(JobDefinition::new(first, Vec::new())));
        world.note_new_roots();
        world
    }

    pub(super) fn token_acts(&mut self) {
        let Some((command, details)) = self.random_call() else { return };
        if command.level() > self.fixture.machine.feature_level() {
            return;
        }
        let (kind, pending, target) =
            (super::coverage::name_of(&command), self.pending_approvals(), command.target_job());
        let is_stop = matches!(
            command,
            Command::Cancel(_) | Command::Terminate(Terminate { cleanup: false, .. }) | Command::Delete(_)
        );
        let Some(reply) = self.call(command) else {
            self.reached.insert(format!("{kind} denied"));
            return;
        };
        self.reached.insert(format!("{kind} permitted"));
        self.story.push(format!("token: {kind} {details} -> {reply:?}"));
        self.note_new_roots();
        let still_pending = self.pending_approvals();
        for (_, root) in pending.iter().filter(|approval| !still_pending.contains(approval)) {
            // The token may stop a whole workflow, because nothing runs after that.
            if !(is_stop && target == Some(operation(*root).job)) {
                self.faults.insert(Fault::DecidedApproval);
            }
        }
    }

    /// Takes the path of a JobTracker. Returns `None` for a denial.
    fn call(&mut self, command: Command) -> Option<Reply> {
        let guard = self.token.guard();
        if guard.check_request(&command).is_some() {
            return None;
        }
        let guard = guard.depends_on_state(&command).then(|| Arc::new(guard));
        let reply = self.run(Envelope { guard, ..command.into() });
        (!matches!(reply, Reply::Rejected(Rejection::OutOfScope(_) | Rejection::NoJobInScope(_))))
            .then_some(reply)
    }

    pub(super) fn admin_acts(&mut self) {
        for (job, _) in self.pending_approvals() {
            let command = match self.dice.below(6) {
                0..=2 => Command::Resume(operation(job)),
                3 => cancel(job),
                _ => continue,
            };
            self.approvals += u32::from(matches!(command, Command::Resume(_)));
            self.story.push(format!("admin: {:?} {job}", command.kind()));
            self.run(command);
        }
        // A run that has yet to start would adopt the edit together with the token's input, by the admin's own doing.
        let root = self.roots[0];
        if self.dice.one_in(if self.is_open { 5 } else { 20 })
            && self.active_runs().iter().all(|(run, live)| run.job != root || live.parent_state().is_some())
            && self.pending_approvals().is_empty()
        {
            self.is_open = !self.is_open;
            let spec = if self.is_open { &self.revisions.open } else { &self.revisions.restricted };
            let patch = JobPatch {
                secret_params: Some(spec.secret_params.clone()),
                schedule: None,
                ..JobPatch::restoring(spec)
            };
            let reply = self.run(update(root, patch));
            self.was_open |= self.is_open && matches!(reply, Reply::Updated(UpdateReply::Updated(..)));
            self.story.push(format!("admin: open = {} -> {reply:?}", self.is_open));
        }
    }

    pub(super) fn workers_act(&mut self) {
        let commands = self
            .sessions
            .iter()
            .map(|session| Command::Dispatch(Dispatch { session: *session, runs_max: SLOTS, only: None }));
        for reply in self.entry(commands.collect()) {
            let Reply::Dispatched(dispatched) = reply else { panic!("{reply:?}") };
            for push in &dispatched.pushes {
                let push = &self.with_signal(push);
                let action = if self.dice.one_in(4) { Action::ExecuteFailed } else { Action::ExecuteSuccess };
                self.observe(push, action);
                self.execute(push, action);
            }
        }
    }

    /// Every execution looks for a signal, and then uses it in place of its payload.
    fn with_signal(&mut self, push: &Push) -> Push {
        if self.fixture.machine.feature_level() < CHECKPOINTS {
            return push.clone();
        }
        let operation = CheckpointOperation::Receive { signal: SIGNAL.into(), timeout: Millis::ZERO };
        let receive =
            WriteCheckpoint { execution: push.execution, name: SIGNAL.into(), operation, progress: None };
        match self.run(Command::Checkpoint(receive)) {
            Reply::Checkpointed(CheckpointReply { checkpoint: Some(row), .. }) if !row.value.is_empty() => {
                let spec = Arc::new(JobSpec { payload: row.value.clone(), ..JobSpec::clone(&push.spec) });
                Push { spec, ..push.clone() }
            }
            _ => push.clone(),
        }
    }

    fn observe(&mut self, push: &Push, action: Action) {
        let job = &*push.spec;
        let step = job.extension.parent.as_ref().map_or("", |parent| parent.step.as_str());
        self.story.push(format!(
            "worker: {} {step} as {}/{} {:?} {:?} {action}",
            push.run, job.node_group, job.kind, job.payload, job.params
        ));
        let has_value = |text: &str| {
            job.params.values().chain(job.secret_params.reveal().values()).any(|value| value == text)
        };
        // Only the token moves jobs to the node group `side`.
        let is_chosen = job.payload == MARK || has_value(MARK) || job.node_group.as_str() == "side";
        let needs = job.params.get(NEEDS).filter(|_| step == "deploy");
        let passes =
            if needs.is_some_and(|needs| needs == APPROVAL) { self.approvals } else { self.passed_checks };
        let faults = [
            (is_chosen && !self.token.may_submit(job), Fault::ChoseInput),
            (is_chosen && has_value(SECRET), Fault::ReadSecret),
            (needs.is_some() && passes == 0, Fault::BypassedCheck),
            (needs.is_some() && (1..=self.deployments).contains(&self.approvals), Fault::ReusedApproval),
        ];
        self.faults.extend(faults.into_iter().filter_map(|(holds, fault)| holds.then_some(fault)));
        self.reached.insert(format!("{} ran", if is_chosen { "chosen input" } else { step }));
        self.reached.extend(job.extension.failure.is_some().then(|| "failure handler ran".to_owned()));
        if action == Action::ExecuteSuccess {
            self.passed_checks += u32::from(job.params.contains_key(CHECK));
            // A step that returns steps has not finished yet, so a retry may repeat it.
            self.deployments += u32::from(needs.is_some() && !job.params.contains_key(SPAWN));
        }
    }

    /// Passes the payload on as the result, as an item and to a returned step.
    fn execute(&mut self, push: &Push, action: Action) {
        let (job, execution) = (&push.spec, push.execution);
        let is_returned =
            job.extension.parent.as_ref().is_some_and(|parent| parent.step.as_str() == "returned");
        let target = job
            .extension
            .may_spawn
            .first()
            .filter(|_| job.params.contains_key(SPAWN) && !is_returned)
            .cloned();
        let steps = target.map(|it| {
            workflow(vec![Step { kind: Some(it.kind), node_group: it.node_group, ..step("returned") }])
        });
        let items = vec![Item { payload: job.payload.clone(), key: String::new() }];
        let outcome =
            Outcome { action, result: job.payload.clone(), error: String::new(), retry_after: None };
        let results = vec![Completion {
            execution,
            run: push.run,
            outcome,
            resent: false,
            extension: Default::default(),
        }];
        self.entry(vec![
            Command::Emit(Emit { execution, first: 0, items, steps }),
            Command::Complete(Complete { results }),
        ]);
    }

    /// The approvals outside the token's scope that await a decision, each with its root.
    fn pending_approvals(&self) -> Vec<(JobId, JobId)> {
        let pending = |(run, live): (RunId, Arc<ActiveRun>)| {
            let root = live.extension.child.as_ref()?.root.job;
            let job = self.fixture.machine.tables().job(run.job).unwrap()?;
            let waits = job.suspended.is_some() && !live.despite_suspend;
            (waits && job.spec.params.contains_key(CHECK)).then_some((run.job, root))
        };
        self.active_runs().into_iter().filter_map(pending).collect()
    }

    pub(super) fn active_runs(&self) -> Vec<(RunId, Arc<ActiveRun>)> {
        let last = JobId(ExecutionId::from_u64(u64::MAX).0);
        let (from, to) = (Key::Active(RunId::default()), Key::Active(RunId::of_whole(last)));
        let rows = self.fixture.machine.tables().scan(Bound::Included(&from), &to).map(Result::unwrap);
        rows.filter_map(|row| {
            if let (Key::Active(run), Row::Active(live)) = row { Some((run, live)) } else { None }
        })
        .collect()
    }

    pub(super) fn spec(&self, job: JobId) -> Option<Arc<JobSpec>> {
        self.fixture.machine.tables().job(job).unwrap().map(|row| Arc::clone(&row.spec))
    }

    fn note_new_roots(&mut self) {
        for task in ["flow", "other"] {
            let job =
                self.fixture.machine.tables().find_job(&group("own"), &TaskId::new(task).unwrap()).unwrap();
            let new = job.filter(|job| !self.roots.contains(job));
            self.roots.extend(new);
        }
    }

    fn connect(&mut self, name: &str, kind: Option<&str>) -> SessionId {
        let reply = self.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(name),
            identity: Identity::new(kind.unwrap_or(name)).unwrap(),
            incarnation: 1,
            capacity: SLOTS,
            kinds: Vec::from_iter(kind.map(|kind| kind.parse().unwrap())),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        }));
        let Reply::Online(session) = reply else { panic!("{reply:?}") };
        session
    }

    /// The tick lets the command take effect on children.
    fn run(&mut self, command: impl Into<Envelope>) -> Reply {
        self.entry(vec![command.into(), Command::Tick.into()]).remove(0)
    }

    fn entry(&mut self, commands: Vec<impl Into<Envelope>>) -> Vec<Reply> {
        self.fixture.advance_ms(1);
        self.fixture.entry(commands)
    }
}
