//! Plays a story on one state machine, and records what a TaskTracker and a client can observe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_dispatch::cron_planner::{self, UnplannedJob};
use raftsman_domain::{
    Action, CalendarDay, CalendarName, Day, JobId, JobPatch, JobSpec, Millis, NotifyPolicy, OnConflict,
    Outcome, Position, RunId, Schedule, SessionId, Timestamp, WorkCalendar,
};
use raftsman_state_machine::schema::calendar::SetCalendar;
use raftsman_state_machine::schema::checkpoint::{CheckpointOperation, Signal, WriteCheckpoint};
use raftsman_state_machine::schema::command::{
    Complete, Completion, Dispatch, JobOperation, JobRef, Overtake, Plan, RaiseLevel, RequestKey, Retry,
    RetryFrom, RetryTarget, Return, Submit, TrackerOnline, Update,
};
use raftsman_state_machine::schema::job_set::{ApplyJobs, ApplyOutcome, JobDefinition};
use raftsman_state_machine::schema::level::BATCH_PURGE;
use raftsman_state_machine::schema::reply::{Push, SubmitReply, UpdateReply};
use raftsman_state_machine::schema::row::{ActiveRun, FinalState, PeriodicRow, Recurrence, Row, SkipReason};
use raftsman_state_machine::schema::workflow::Emit;
use raftsman_state_machine::{
    Command, EmptyBaseStore, Key, LogEntry, Order, ReadRows, Reply, RunState, RunView, StateMachine,
};

use super::case::{Case, Event, Field, SIGNAL, Shape, Way, hours, job, step, time, workflow};
use super::completeness;

const SLOTS: u32 = 256;
/// A leader that needs more rounds than this to catch up is stuck.
const ROUNDS_MAX: usize = 50;

pub(super) struct World {
    machine: StateMachine,
    now: Timestamp,
    seed: u64,
    level: u32,
    shape: Shape,
    session: SessionId,
    job: JobId,
    executing: Vec<Push>,
    /// The job before its last edit.
    previous: JobSpec,
    /// Whether an edit has changed the end or the calendar, which makes an ended job new work for its set.
    is_rescheduled: bool,
    pub(super) observed: Vec<String>,
    pub(super) reached: BTreeSet<String>,
}

impl World {
    pub(super) fn play(case: &Case, level: u32) -> World {
        let mut world = World::new(case, level);
        let ending =
            [Event::Resume, Event::Finish(Action::ExecuteSuccess), Event::Hours(24), Event::Dispatch];
        case.events.iter().chain(&ending).for_each(|event| world.handle(event));
        world.observe_outcomes();
        world
    }

    pub(super) fn new(case: &Case, level: u32) -> World {
        raftsman_state_machine::use_small_thresholds();
        assert_eq!(case.spec.check(), Ok(()), "{case}");
        let mut world = World {
            machine: StateMachine::open(Arc::new(EmptyBaseStore)).unwrap(),
            now: time(12, 0),
            seed: case.seed,
            level,
            shape: case.shape,
            session: SessionId::default(),
            job: JobId::default(),
            executing: Vec::new(),
            previous: case.spec.clone(),
            is_rescheduled: false,
            observed: Vec::new(),
            reached: BTreeSet::new(),
        };
        world.run(Command::RaiseLevel(RaiseLevel { to: if case.is_upgraded { BATCH_PURGE } else { level } }));
        let online = TrackerOnline {
            node_group: case.spec.node_group.clone(),
            identity: "worker".parse().unwrap(),
            incarnation: 1,
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        };
        let Reply::Online(session) = world.run(Command::TrackerOnline(online)) else { panic!("no session") };
        world.set_calendar("bank".parse().unwrap(), &case.holidays);
        let spec = case.spec.clone();
        world.run(if spec.extension.debounce.is_some() { submit(spec) } else { apply(spec) });
        (world.session, world.job) = (session, world.holder());
        world
    }

    pub(super) fn handle(&mut self, event: &Event) {
        if !matches!(event, Event::Edit(..)) {
            self.catch_up();
            // An occurrence that has moved into the past is planned for the next millisecond.
            self.now = self.now + Millis::from_secs(1);
            self.catch_up();
        }
        match event {
            Event::Edit(way, field) => self.edit(*way, *field),
            Event::Holidays(days, way) => self.change_holidays(days, *way),
            Event::Hours(count) => self.now = self.now + hours(*count),
            Event::UntilNextOccurrence => {
                let next = self.periodic().and_then(|row| row.due_at());
                self.now = next.map_or(self.now, |next| next.min(self.now + hours(60)));
            }
            Event::Dispatch => self.dispatch(),
            Event::Finish(action) => self.finish(*action),
            Event::Return => {
                let executions = self.executing.drain(..).map(|push| push.execution).collect();
                self.run(Command::Return(Return { executions, started: false }));
            }
            Event::Approve => {
                for (child, _) in self.active_runs().iter().filter(|(_, run)| run.extension.child.is_some()) {
                    self.run(Command::Resume(operation(*child)));
                }
            }
            Event::Suspend => _ = self.run(Command::suspend(operation(self.job))),
            Event::Resume => _ = self.run(Command::Resume(operation(self.job))),
            Event::Trigger => _ = self.run(Command::trigger(operation(self.job))),
            Event::Retry => self.retry(RetryFrom::Failure),
            Event::RetryFromStart => self.retry(RetryFrom::Start),
            Event::Checkpoint(operation) => self.write_checkpoints(operation),
            Event::Signal => self.signal(),
            Event::Rival => {
                let mut rival = JobSpec { priority: 0, ..job("rival") };
                rival.extension.gate.clone_from(&self.previous.extension.gate);
                self.run(submit(rival));
            }
            Event::Upgrade => _ = self.run(Command::RaiseLevel(RaiseLevel { to: self.level })),
        }
    }

    fn run(&mut self, command: Command) -> Reply {
        let revision = |world: &World| world.machine.tables().job(world.job).unwrap().map(|row| row.revision);
        let (before, may_edit) = (revision(self), completeness::may_edit(&command));
        let entry = LogEntry::new(self.now, [command]);
        let mut applied = self.machine.apply(self.machine.applied_index() + 1, &entry).unwrap();
        assert!(may_edit || revision(self) == before, "seed {}: {entry:?} edited the job", self.seed);
        applied.replies.remove(0)
    }

    /// Does the leader's work until none is left.
    fn catch_up(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let tables = self.machine.tables();
            let unplanned = tables.indexes().needs_plan().next();
            let command = if tables.indexes().next_due().is_some_and(|due| due <= self.now) {
                // Without a burst or a timer, both commands must have the same effect.
                let has_timer = tables.indexes().next_timer().is_some_and(|due| due <= self.now);
                match has_timer || self.machine.applied_index().is_multiple_of(2) {
                    true => Command::Tick,
                    false => Command::Overtake(Overtake::default()),
                }
            } else if let Some(job) = unplanned {
                let unplanned = UnplannedJob::read(tables, job).unwrap().unwrap();
                Command::Plan(Plan { jobs: Vec::from_iter(cron_planner::plan(&unplanned, self.now)) })
            } else {
                return;
            };
            assert_eq!(self.run(command), Reply::Done, "seed {}", self.seed);
        }
        panic!("seed {}: the leader's work does not end", self.seed);
    }

    fn edit(&mut self, way: Way, field: Field) {
        let (mut patch, number, spec) = (JobPatch::default(), self.machine.applied_index(), self.spec());
        match field {
            _ if way == Way::Rollback => {
                patch = JobPatch::restoring(&self.previous);
                patch.extension.calendar = None;
            }
            Field::Metadata => {
                patch.extension.description = Some(format!("edit {number}"));
                patch.extension.owner = Some(format!("team-{number}").parse().ok());
                patch.extension.tags = Some(vec![format!("tag-{number}").parse().unwrap()]);
                patch.extension.notify =
                    Some(NotifyPolicy { running_longer_than: Some(hours(number)), ..spec.extension.notify });
            }
            Field::Priority => patch.priority = Some(i32::try_from(number * 37 % 200).unwrap() + 1),
            Field::Timeout => patch.run_timeout = Some(Some(hours(10_000 + number))),
            Field::DistantEnd if !self.is_scheduled() || spec.is_on_demand() => return,
            Field::DistantEnd => patch.extension.end = Some(Some(self.now + hours(100_000))),
        }
        if self.machine.feature_level() == self.level {
            self.revise(way, patch);
        }
    }

    /// Makes an edit in the given way, or as an update where that way is meant to have further effects.
    pub(super) fn revise(&mut self, way: Way, patch: JobPatch) {
        let old = self.spec();
        let new = patch.applied_to(&old).unwrap();
        let reschedules = !completeness::has_same_work(&old, &new);
        self.is_rescheduled |= reschedules;
        let is_open_ended = matches!(&old.schedule, Schedule::Cron(cron) if cron.expression.ends_with('?'));
        let (way, command) = match way {
            Way::Replace if self.may_replace(&new, reschedules) => {
                (way, submit(JobSpec { on_conflict: OnConflict::Replace, ..new }))
            }
            Way::Apply if old.extension.debounce.is_none() && (is_open_ended || !self.is_rescheduled) => {
                (way, apply(new))
            }
            Way::Rollback => (way, update(self.job, JobPatch::restoring(&new))),
            Way::Update | Way::Replace | Way::Apply => (Way::Update, update(self.job, patch)),
        };
        let states = completeness::states(&old, self.periodic().as_deref(), &self.active_runs(), self.now);
        let labels = states.into_iter().map(str::to_owned).chain([format!("{:?}", self.shape)]);
        self.reached.extend(labels.map(|state| format!("{way:?} {state}")));
        match self.run(command) {
            Reply::Updated(UpdateReply::Updated(..) | UpdateReply::AlreadyFinished(..)) => {}
            Reply::Submitted(results)
                if matches!(results[0], SubmitReply::Replaced(..) | SubmitReply::Unchanged(..)) => {}
            Reply::Applied(results)
                if !matches!(results[0].outcome, ApplyOutcome::Refused(_) | ApplyOutcome::Created) => {}
            other => self.observed.push(format!("{way:?} returned {other:?}")),
        }
        self.previous = JobSpec::clone(&old);
    }

    /// Replacing a one-shot job submits it again, and replacing a schedule drops its waiting runs and restarts an interval.
    fn may_replace(&self, new: &JobSpec, reschedules: bool) -> bool {
        let runs = self.active_runs();
        let mut own = runs.iter().filter(|(job, _)| *job == self.job).map(|(_, run)| run);
        match new.schedule {
            Schedule::RealTime => false,
            Schedule::TriggerTime(at) => at > self.now && own.any(|run| run.due == at),
            Schedule::Cron(_) | Schedule::Repeat(_) if !reschedules => self.is_scheduled(),
            Schedule::Cron(_) | Schedule::Repeat(_) => {
                let due = self.periodic().and_then(|row| row.due_at());
                new.extension.shift != 0 && own.next().is_none() && due.is_none_or(|due| due > self.now)
            }
        }
    }

    fn change_holidays(&mut self, days: &[i8], way: Option<Way>) {
        let Some(way) = way.filter(|_| self.machine.feature_level() == self.level) else {
            return self.set_calendar(self.spec().extension.calendar.clone().unwrap(), days);
        };
        let name: CalendarName = format!("bank-{}", self.machine.applied_index()).parse().unwrap();
        self.set_calendar(name.clone(), days);
        let mut patch = JobPatch::default();
        patch.extension.calendar = Some(Some(name));
        self.revise(way, patch);
    }

    fn set_calendar(&mut self, name: CalendarName, holidays: &[i8]) {
        let holiday = |day: &i8| {
            let date = Day::new(jiff::civil::date(2027, 1, *day)).unwrap();
            (date, CalendarDay { working: false, name: String::new() })
        };
        let days = holidays.iter().map(holiday).collect();
        let calendar = Some(Arc::new(WorkCalendar { weekend: 0, days, covered_until: None }));
        let extension = Default::default();
        self.run(Command::SetCalendar(SetCalendar { name, calendar, expected_revision: None, extension }));
    }

    fn dispatch(&mut self) {
        let reply =
            self.run(Command::Dispatch(Dispatch { session: self.session, runs_max: SLOTS, only: None }));
        let Reply::Dispatched(dispatched) = reply else { panic!("{reply:?}") };
        let describe = |push: &Push| {
            let place = push.spec.extension.parent.as_ref().map(|parent| (&parent.step, parent.index));
            format!(
                "{}: {} {place:?} of {}, attempt {}{}",
                self.now,
                push.spec.task_id,
                push.planned,
                push.attempt,
                if push.has_checkpoints { ", with checkpoints" } else { "" }
            )
        };
        let mut pushes: Vec<(String, Push)> =
            dispatched.pushes.into_iter().map(|push| (describe(&push), push)).collect();
        pushes.sort_by(|one, other| (&one.0, one.1.run).cmp(&(&other.0, other.1.run)));
        for (line, push) in pushes {
            self.observed.push(line);
            self.executing.push(push);
        }
    }

    fn finish(&mut self, action: Action) {
        for Push { execution, run, .. } in std::mem::take(&mut self.executing) {
            if self.shape == Shape::Returned && run.job == self.job {
                let steps = workflow(vec![step("returned", &[])]);
                self.run(Command::Emit(Emit { execution, first: 0, items: Vec::new(), steps }));
            }
            let outcome =
                Outcome { action, result: bytes::Bytes::new(), error: String::new(), retry_after: None };
            let results =
                vec![Completion { execution, run, outcome, resent: false, extension: Default::default() }];
            self.run(Command::Complete(Complete { results }));
        }
    }

    fn write_checkpoints(&mut self, operation: &CheckpointOperation) {
        self.dispatch();
        let is_named = !matches!(operation, CheckpointOperation::Snooze(_) | CheckpointOperation::AtMostOnce);
        let name = if is_named { format!("{operation:?}") } else { String::new() };
        let mut continuing = Vec::new();
        for push in std::mem::take(&mut self.executing) {
            let (execution, name, operation) = (push.execution, name.clone(), operation.clone());
            match self.run(Command::Checkpoint(WriteCheckpoint {
                execution,
                name,
                operation,
                progress: None,
            })) {
                Reply::Checkpointed(reply) if reply.park => self.executing.push(push),
                _ => continuing.push(push),
            }
        }
        self.finish(Action::ExecuteLater);
        self.executing = continuing;
    }

    fn signal(&mut self) {
        // The replacement of a one-shot job that is not due yet is meant to start without the signals of the old run.
        if matches!(self.previous.schedule, Schedule::TriggerTime(at) if at > self.now) {
            return;
        }
        let (request, job) = (RequestKey::None, JobRef::Id(self.job));
        self.run(Command::Signal(Box::new(Signal {
            request,
            job,
            number: None,
            name: SIGNAL.into(),
            payload: "7".into(),
        })));
    }

    fn retry(&mut self, from: RetryFrom) {
        let has_failed = |run: &RunView| matches!(&run.state, RunState::Ended(row) if matches!(row.final_state, FinalState::Failed | FinalState::Dead));
        if let Some(run) = self.runs().into_iter().rfind(has_failed) {
            let target = RetryTarget::Run(run.id);
            self.run(Command::Retry(Retry {
                request: RequestKey::None,
                target,
                reason: String::new(),
                from,
            }));
        }
    }

    /// Skipped occurrences are counted, because an edit may split their range.
    fn observe_outcomes(&mut self) {
        let (mut skipped, is_periodic) = (BTreeMap::<_, u64>::new(), self.previous.is_periodic());
        for run in self.runs() {
            match run.state {
                RunState::Active(row) => self.observed.push(format!("{} is active", row.planned())),
                RunState::Ended(row) => match row.final_state {
                    FinalState::Skipped { reason, count, .. } => *skipped.entry(reason).or_default() += count,
                    other => self.observed.push(format!("{} is {other:?}", row.planned())),
                },
            }
        }
        if !is_periodic {
            skipped.remove(&SkipReason::Superseded);
        }
        let next = self.periodic().and_then(|row| row.due_at());
        self.observed.push(format!("job {} skipped {skipped:?} and is next due at {next:?}", self.holder()));
        assert_eq!(self.machine.check().unwrap(), [], "seed {}", self.seed);
    }

    pub(super) fn runs(&self) -> Vec<RunView> {
        self.machine.tables().runs(self.job, Order::Oldest, None, 1000).unwrap().rows
    }

    fn active_runs(&self) -> Vec<(JobId, Arc<ActiveRun>)> {
        let last = RunId::of_whole(JobId(Position::MAX));
        let (from, to) = (Key::Active(RunId::default()), Key::Active(last));
        let rows = self.machine.tables().scan(std::ops::Bound::Included(&from), &to).map(Result::unwrap);
        rows.filter_map(|row| {
            if let (Key::Active(run), Row::Active(row)) = row { Some((run.job, row)) } else { None }
        })
        .collect()
    }

    fn holder(&self) -> JobId {
        self.machine.tables().find_job(&self.previous.node_group, &self.previous.task_id).unwrap().unwrap()
    }

    fn spec(&self) -> Arc<JobSpec> {
        Arc::clone(&self.machine.tables().job(self.job).unwrap().unwrap().spec)
    }

    fn periodic(&self) -> Option<Arc<PeriodicRow>> {
        self.machine.tables().periodic(self.job).unwrap()
    }

    fn is_scheduled(&self) -> bool {
        self.periodic().is_some_and(|row| !matches!(row.recurrence, Recurrence::Stopped { .. }))
    }
}

fn submit(spec: JobSpec) -> Command {
    Command::Submit(Submit::new(RequestKey::None, vec![Arc::new(spec)]))
}

fn apply(spec: JobSpec) -> Command {
    let spec = Arc::new(JobSpec { on_conflict: OnConflict::default(), ..spec });
    let (set, jobs) = ("files".parse().unwrap(), vec![JobDefinition::new(spec, Vec::new())]);
    Command::ApplyJobs(ApplyJobs {
        request: RequestKey::None,
        set,
        take_over: false,
        reason: String::new(),
        jobs,
    })
}

fn update(job: JobId, patch: JobPatch) -> Command {
    let JobOperation { request, job, expected_revision, reason } = operation(job);
    Command::Update(Update { request, job, expected_revision, patch: Some(Box::new(patch)), reason })
}

fn operation(job: JobId) -> JobOperation {
    JobOperation {
        request: RequestKey::None,
        job: JobRef::Id(job),
        expected_revision: 0,
        reason: String::new(),
    }
}
