//! Runs one job to its end on a simulated TaskTracker in virtual time, and records what the worker and the client see.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{
    Action, BizLogLevel, BizLogLine, ContentType, Item, JobSpec, Kind, Labels, Millis, NodeGroup, Outcome,
    RunId, RunOverrides, StepName, TaskId, Timestamp, TraceContext, Workflow,
};

use crate::fixture::Fixture;
use crate::schema::checkpoint::{CheckpointOperation, WriteCheckpoint};
use crate::schema::command::{
    BizLog, Complete, Completion, Dispatch, ExecutionLines, Reclaim, ReclaimReason, RequestKey, Submit,
    TrackerOnline, Trigger,
};
use crate::schema::reply::{OperationReply, Push, SubmitReply};
use crate::schema::row::{FinalState, Row};
use crate::schema::workflow::{Emit, StepRow};
use crate::tests::helpers::{group, operation};
use crate::views::run_log::LogEvent;
use crate::{Command, Key, ReadRows, Reply};

/// The time at which every job is submitted.
pub(super) const START: Timestamp = Timestamp::from_millis(86_400_000);
const SLOTS: u32 = 256;
/// A run that needs more entries than this is stuck.
const ENTRIES_MAX: usize = 1000;

/// What the worker does for each kind.
pub(super) type Programs = BTreeMap<Kind, Program>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Program {
    pub(super) duration: Millis,
    /// How the first attempts end. `None` loses the execution. All further attempts succeed.
    pub(super) attempts: Vec<Option<Action>>,
    pub(super) result: Bytes,
    pub(super) items: u32,
    pub(super) steps: Option<Arc<Workflow>>,
    /// The first attempt ends with this call.
    pub(super) checkpoint: Option<CheckpointOperation>,
}

/// Everything that can be observed of a run, except ids.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct View {
    pub(super) executions: Vec<Execution>,
    pub(super) end: End,
    /// By kind and shard index.
    pub(super) feedback: BTreeMap<(Kind, Option<String>), Feedback>,
    /// The number of failure handlers that the run and its descendants have created.
    pub(super) handlers: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Execution {
    pub(super) kind: Kind,
    pub(super) started: Timestamp,
    pub(super) task_id: TaskId,
    payload: Bytes,
    content_type: ContentType,
    pub(super) params: BTreeMap<String, String>,
    secret_params: BTreeMap<String, String>,
    secret_payload: bool,
    pub(super) inputs: Vec<Input>,
    pub(super) priority: i32,
    labels: Labels,
    pub(super) sticky_key: Option<String>,
    pub(super) trace: Option<TraceContext>,
    run_timeout: Option<Millis>,
    start_by: Option<Timestamp>,
    due: Timestamp,
    planned: Timestamp,
    attempt: u32,
    pub(super) retries: u32,
    pub(super) reclaims: u32,
    pub(super) has_checkpoints: bool,
    /// The worker's lines and the end of the attempt, as a client reads them afterwards.
    pub(super) log: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Input {
    pub(super) step: StepName,
    index: u32,
    key: String,
    pub(super) state: FinalState,
    result: Bytes,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct End {
    pub(super) at: Timestamp,
    pub(super) state: FinalState,
    pub(super) result: Bytes,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Feedback {
    pub(super) end: End,
    pub(super) executions: u32,
}

pub(super) struct Cluster {
    fixture: Fixture,
    /// The TaskTracker has no free slot before this time.
    pub(super) busy_until: Timestamp,
    /// An operator's commands, sorted by time.
    pub(super) operations: Vec<(Timestamp, Command)>,
}

pub(super) fn offered_labels() -> Labels {
    Labels::from([("zone".into(), "eu".into())])
}

pub(super) fn client_group() -> NodeGroup {
    NodeGroup::new("clients").unwrap()
}

impl Cluster {
    pub(super) fn at_level(level: u32) -> Cluster {
        let mut fixture = Fixture::at_level(level).checked_at_the_end();
        fixture.now = START;
        let online = TrackerOnline {
            node_group: group(),
            identity: "w".parse().unwrap(),
            incarnation: 1,
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        };
        let online = Command::TrackerOnline(TrackerOnline { labels: Some(offered_labels()), ..online });
        fixture.run(online);
        Cluster { fixture, busy_until: START, operations: Vec::new() }
    }

    pub(super) fn submit(&mut self, job: JobSpec) -> RunId {
        job.check().unwrap_or_else(|errors| panic!("{errors:?} in {job:#?}"));
        let submit = Submit::new(RequestKey::None, vec![Arc::new(job)]);
        let reply = self.apply(vec![Command::Submit(submit)]);
        let Reply::Submitted(replies) = &reply else { panic!("{reply:?}") };
        let SubmitReply::Accepted(job) = replies[0] else { panic!("{reply:?}") };
        RunId { job, number: 0 }
    }

    pub(super) fn run_on_demand(&mut self, job: JobSpec, params: BTreeMap<String, String>) -> RunId {
        let operation = operation(self.submit(job.into_on_demand()).job);
        let overrides = Arc::new(RunOverrides { payload: None, content_type: None, params });
        let reply = self.apply(vec![Command::Trigger(Trigger { operation, overrides: Some(overrides) })]);
        let Reply::Operation(OperationReply::Triggered(run)) = reply else { panic!("{reply:?}") };
        run
    }

    /// Executes the only ready run at once and unobserved, and lets it return these steps.
    pub(super) fn return_steps(&mut self, steps: Arc<Workflow>) {
        let push = self.dispatch_after(Vec::new()).remove(0);
        let reports = self.reports(&push, &Program { steps: Some(steps), ..Program::default() });
        self.apply(reports);
    }

    /// Advances from one event to the next until the run has ended.
    pub(super) fn finish(&mut self, root: RunId, programs: &Programs) -> Result<View, String> {
        let (mut running, mut seen) = (Vec::<(Timestamp, Push)>::new(), Vec::new());
        for _ in 0..ENTRIES_MAX {
            let now = self.fixture.now;
            let mut commands: Vec<Command> =
                self.operations.extract_if(.., |(at, _)| *at <= now).map(|(_, command)| command).collect();
            for (_, push) in running.extract_if(.., |(end, push)| *end <= now || self.is_stopped(push)) {
                let call = programs[&push.spec.kind].checkpoint.clone().filter(|_| push.attempt == 1);
                commands.extend(call.map(|operation| {
                    Command::Checkpoint(WriteCheckpoint {
                        execution: push.execution,
                        name: "a".into(),
                        operation,
                        progress: None,
                    })
                }));
                commands.extend(self.reports(&push, &programs[&push.spec.kind]));
            }
            for push in self.dispatch_after(commands) {
                let duration = programs[&push.spec.kind].duration;
                seen.push((push.clone(), self.observe(&push)?));
                running
                    .push((now + push.spec.run_timeout.map_or(duration, |limit| limit.min(duration)), push));
            }
            if let Some(Row::History(row)) = self.fixture.machine.tables().get(&Key::History(root)).unwrap() {
                let end = End { at: row.ended, state: row.final_state, result: row.result.clone() };
                return Ok(self.view(root, end, seen));
            }
            let ends = running.iter().map(|(end, push)| if self.is_stopped(push) { now } else { *end });
            let others = [
                self.fixture.machine.tables().indexes().next_due(),
                self.operations.first().map(|(at, _)| *at),
                Some(self.busy_until).filter(|until| *until > now),
            ];
            let Some(next) = ends.chain(others.into_iter().flatten()).min() else { break };
            self.fixture.now = now.max(next);
        }
        Err("the run does not end".into())
    }

    /// Returns a step of a workflow that has ended.
    pub(super) fn step_row(&self, run: RunId, name: &str) -> StepRow {
        let tables = self.fixture.machine.tables();
        let workflow = tables.workflow(tables.tree_owner(run).unwrap().unwrap()).unwrap().unwrap();
        workflow.step(&name.parse().unwrap()).unwrap().clone()
    }

    /// Returns the reply to the last command.
    fn apply(&mut self, commands: Vec<Command>) -> Reply {
        self.fixture.entry(commands).pop().unwrap()
    }

    fn dispatch_after(&mut self, mut commands: Vec<Command>) -> Vec<Push> {
        let runs_max = if self.fixture.now < self.busy_until { 0 } else { SLOTS };
        if self.fixture.machine.tables().indexes().next_due().is_some_and(|due| due <= self.fixture.now) {
            commands.push(Command::Tick);
        }
        commands.push(Command::Dispatch(Dispatch { session: self.fixture.session(), runs_max, only: None }));
        let reply = self.apply(commands);
        let Reply::Dispatched(dispatched) = reply else { panic!("{reply:?}") };
        dispatched.pushes
    }

    fn is_stopped(&self, push: &Push) -> bool {
        self.fixture.machine.tables().active_run(push.run).unwrap().unwrap().stop.is_some()
    }

    /// Returns the commands with which an execution ends.
    fn reports(&self, push: &Push, program: &Program) -> Vec<Command> {
        let execution = push.execution;
        let is_first_shard = push.spec.params.get("shard.index").is_none_or(|index| index == "0");
        let (action, error) = match program.attempts.get(push.attempt as usize - 1).filter(|_| is_first_shard)
        {
            _ if self.is_stopped(push) => (Action::ExecuteException, "stopped"),
            _ if push.spec.run_timeout.is_some_and(|limit| limit < program.duration) => {
                (Action::ExecuteException, "timed out")
            }
            Some(Some(action)) => (*action, "disk full"),
            Some(None) => {
                return vec![Command::Reclaim(Reclaim {
                    executions: vec![execution],
                    reason: ReclaimReason::Unknown,
                })];
            }
            None => (Action::ExecuteSuccess, ""),
        };
        let lines =
            vec![BizLogLine { at: self.fixture.now, level: BizLogLevel::Info, text: "working".into() }];
        let mut commands =
            vec![Command::BizLog(BizLog { lines: vec![ExecutionLines { execution, first: 1, lines }] })];
        if program.items > 0 || program.steps.is_some() {
            let item = |number| Item {
                payload: format!("{} {number}", push.spec.kind).into(),
                key: format!("k{number}"),
            };
            let items = (0..program.items).map(item).collect();
            commands.push(Command::Emit(Emit { execution, first: 0, items, steps: program.steps.clone() }));
        }
        let result = if action == Action::ExecuteSuccess { program.result.clone() } else { Bytes::new() };
        let outcome = Outcome { action, result, error: error.into(), retry_after: None };
        let results = vec![Completion {
            execution,
            run: push.run,
            outcome,
            resent: false,
            extension: Default::default(),
        }];
        commands.push(Command::Complete(Complete { results }));
        commands
    }

    fn observe(&self, push: &Push) -> Result<Execution, String> {
        let Push {
            execution: _,
            run,
            ref spec,
            due,
            planned,
            start_by,
            attempt,
            retries,
            reclaims,
            has_checkpoints,
            checkpoint_scope: _,
            repeated_count: _,
        } = *push;
        let route = spec.extension.route.as_deref().cloned().unwrap_or_default();
        Ok(Execution {
            kind: spec.kind.clone(),
            started: self.fixture.now,
            task_id: spec.task_id.clone(),
            payload: spec.payload.clone(),
            content_type: spec.content_type.clone(),
            params: spec.params.clone(),
            secret_params: spec.secret_params.reveal().clone(),
            secret_payload: spec.extension.secret_payload,
            inputs: self.inputs(run)?,
            priority: spec.priority,
            labels: route.labels,
            sticky_key: route.sticky_key,
            trace: spec.trace.clone(),
            run_timeout: spec.run_timeout,
            start_by,
            due,
            planned,
            attempt,
            retries,
            reclaims,
            has_checkpoints,
            log: Vec::new(),
        })
    }

    /// Reads small pages, so that the cursors are tested too.
    fn inputs(&self, run: RunId) -> Result<Vec<Input>, String> {
        let (tables, mut inputs) = (self.fixture.machine.tables(), Vec::new());
        let Some(link) = tables.active_run(run).unwrap().unwrap().extension.child.clone() else {
            return Ok(inputs);
        };
        let scope = tables
            .input_scope(&link, self.fixture.machine.feature_level(), None)
            .unwrap()
            .ok_or("a child has no step")?;
        let mut cursor = Some((0, 0));
        while let Some(first) = cursor {
            let page = tables.inputs(&scope, None, first, 2).unwrap();
            for (step, child) in page.rows {
                let end = child.row.end.clone().ok_or("an input has not ended")?;
                let (index, key) = (child.index, child.row.key.clone());
                inputs.push(Input { step, index, key, state: end.final_state, result: end.result });
            }
            cursor = page.next;
        }
        Ok(inputs)
    }

    fn view(&self, root: RunId, end: End, seen: Vec<(Push, Execution)>) -> View {
        let tables = self.fixture.machine.tables();
        let mut feedback = BTreeMap::new();
        for run in seen.iter().map(|(push, _)| push.run).chain([root]) {
            let Some(row) = tables.feedback_row(&client_group(), run).unwrap() else { continue };
            let end = End { at: row.ended, state: row.final_state, result: row.result.clone() };
            let shard = row.params.get("shard.index").filter(|index| *index != "0").cloned();
            feedback.insert((row.kind.clone(), shard), Feedback { end, executions: row.executions });
        }
        let mut executions = Vec::new();
        for (push, execution) in seen {
            let lines = tables.run_log(push.run).unwrap().into_iter();
            let log =
                lines.filter(|line| line.execution == Some(push.execution)).filter_map(|line| {
                    match line.event {
                        LogEvent::Biz(_, text) | LogEvent::Ended(_, text) => Some(text),
                        _ => None,
                    }
                });
            executions.push(Execution { log: log.collect(), ..execution });
        }
        executions.sort_by(|a, b| (a.started, &a.kind, &a.params).cmp(&(b.started, &b.kind, &b.params)));
        let is_handler =
            |(_, row): &(Key, Row)| matches!(row, Row::Job(job) if job.spec.extension.failure.is_some());
        View {
            executions,
            end,
            feedback,
            handlers: self.fixture.rows().into_iter().filter(is_handler).count(),
        }
    }
}

impl View {
    pub(super) fn has_logged(&self, text: &str) -> bool {
        self.executions.iter().flat_map(|execution| &execution.log).any(|line| line == text)
    }
}
