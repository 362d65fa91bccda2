//! Generates a job and its story. Stories begin on 12 January 2027, and calendars have no weekend.

use std::fmt;
use std::sync::Arc;

use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{
    Action, Backoff, Children, CronSchedule, Debounce, DstRule, FanOut, GateHold, GateKey, GateLimits,
    JobGate, JobSpec, Millis, MisfirePolicy, OnConflict, OnFailure, RepeatSchedule, RetryPolicy, Schedule,
    Step, Timestamp, When, Workflow,
};
use raftsman_state_machine::schema::checkpoint::CheckpointOperation;

use crate::rng::Rng;

const EVENTS: usize = 26;
/// How many events about checkpoints a story gets in addition, if it has any.
const CHECKPOINT_EVENTS: usize = 5;
pub(super) const SIGNAL: &str = "packed";
pub(super) const WAYS: [Way; 4] = [Way::Update, Way::Replace, Way::Apply, Way::Rollback];
pub(super) const SHAPES: [Shape; 6] =
    [Shape::Plain, Shape::Shards, Shape::Broadcast, Shape::Steps, Shape::Nested, Shape::Returned];

#[derive(Clone)]
pub(super) struct Case {
    pub(super) seed: u64,
    pub(super) spec: JobSpec,
    pub(super) shape: Shape,
    pub(super) holidays: Vec<i8>,
    /// Whether the story starts at feature level 11. It is raised by [`Event::Upgrade`], before the first edit.
    pub(super) is_upgraded: bool,
    pub(super) events: Vec<Event>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Plain,
    Shards,
    Broadcast,
    Steps,
    Nested,
    Returned,
}

/// The leader catches up before every event except an edit, so edits also meet overdue timers and missing plans.
#[derive(Clone, Debug)]
pub(super) enum Event {
    Edit(Way, Field),
    /// Changes the days of the job's calendar or, given a way, moves the job to another calendar with these days.
    Holidays(Vec<i8>, Option<Way>),
    Hours(u64),
    UntilNextOccurrence,
    Dispatch,
    Finish(Action),
    /// The TaskTracker returns its executions without having started them.
    Return,
    Approve,
    Suspend,
    Resume,
    Trigger,
    Retry,
    RetryFromStart,
    /// Every execution writes this checkpoint, and ends if its run is to be parked.
    Checkpoint(CheckpointOperation),
    Signal,
    /// Submits another job with the same gate and key.
    Rival,
    Upgrade,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Update,
    Replace,
    Apply,
    Rollback,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Metadata,
    Priority,
    Timeout,
    /// An end time that the story never reaches.
    DistantEnd,
}

impl Case {
    pub(super) fn generate(seed: u64) -> Case {
        let rng = &mut Rng::new(seed);
        let shape = if rng.percent(45) { Shape::Plain } else { *rng.pick(&SHAPES) };
        let spec = random_job(rng, shape);
        let mut events: Vec<Event> = (0..EVENTS).map(|_| event(rng, &spec, shape)).collect();
        let is_upgraded = rng.percent(20) && !spec.is_on_demand() && shape != Shape::Nested;
        if is_upgraded {
            events.insert(rng.below(EVENTS / 2), Event::Upgrade);
        }
        Case { seed, spec, shape, holidays: holidays(rng), is_upgraded, events }
    }

    /// Adds the fields and events of feature level 16 to some of the stories that do not begin before an upgrade.
    pub(super) fn with_checkpoints(mut self) -> Case {
        let (rng, spec) = (&mut Rng::new(!self.seed), &mut self.spec);
        if self.is_upgraded || rng.percent(50) {
            return self;
        }
        let has_interval = matches!(spec.schedule, Schedule::Repeat(_)) && !spec.is_on_demand();
        spec.extension.fixed_delay = has_interval && spec.extension.spread.is_none();
        match spec.extension.workflow.as_mut().map(Arc::make_mut) {
            Some(workflow) if self.shape == Shape::Steps => {
                workflow.steps[1].at_most_once = rng.percent(50);
                workflow.steps.push(Step { kind: None, signal: Some(SIGNAL.into()), ..step("inbox", &[]) });
            }
            Some(_) => {}
            None => spec.extension.at_most_once = spec.retry.retries_max == 0 && rng.percent(40),
        }
        let events = [
            Event::Checkpoint(CheckpointOperation::Result("7".into())),
            Event::Checkpoint(CheckpointOperation::Wait(hours(7))),
            Event::Checkpoint(CheckpointOperation::Snooze(hours(7))),
            Event::Checkpoint(CheckpointOperation::Receive { signal: SIGNAL.into(), timeout: hours(30) }),
            Event::Checkpoint(CheckpointOperation::AtMostOnce),
            Event::Signal,
            Event::RetryFromStart,
        ];
        for _ in 0..CHECKPOINT_EVENTS {
            self.events.insert(rng.below(EVENTS), rng.pick(&events).clone());
        }
        self
    }

    pub(super) fn without_edits(&self) -> Case {
        let unedited = |event: &Event| match event {
            Event::Edit(..) => None,
            Event::Holidays(days, _) => Some(Event::Holidays(days.clone(), None)),
            other => Some(other.clone()),
        };
        Case { events: self.events.iter().filter_map(unedited).collect(), ..self.clone() }
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case { seed, spec, shape, holidays, is_upgraded, events } = self;
        let (fields, overlaps) = (&spec.extension, !spec.rely_on_previous_cycle);
        writeln!(f, "RAFTSMAN_SEED={seed}: {shape:?} {:?}, upgraded: {is_upgraded}", spec.schedule)?;
        write!(f, "{:?}, overlap: {overlaps}, deadline: {:?}, ", spec.misfire, spec.start_deadline)?;
        writeln!(f, "shift: {}, spread: {:?}, holidays: {holidays:?}", fields.shift, fields.spread)?;
        writeln!(f, "fixed delay: {}, at most once: {}", fields.fixed_delay, fields.at_most_once)?;
        write!(f, "{events:?}")
    }
}

pub(super) fn time(day: i8, hour: u8) -> Timestamp {
    format!("2027-01-{day:02}T{hour:02}:00:00Z").parse().unwrap()
}

pub(super) fn hours(count: u64) -> Millis {
    Millis::from_secs(count * 3600)
}

pub(super) fn job(task: &str) -> JobSpec {
    JobSpec::new("finance".parse().unwrap(), task.parse().unwrap(), "work".parse().unwrap())
}

pub(super) fn cron(expression: &str) -> Schedule {
    Schedule::Cron(CronSchedule {
        expression: expression.into(),
        time_zone: "UTC".into(),
        dst: DstRule::Auto,
    })
}

pub(super) fn step(name: &str, after: &[&str]) -> Step {
    let after = after.iter().map(|name| name.parse().unwrap()).collect();
    Step { kind: "work".parse().ok(), after, ..Step::new(name.parse().unwrap()) }
}

pub(super) fn workflow(steps: Vec<Step>) -> Option<Arc<Workflow>> {
    Some(Arc::new(Workflow { steps, on_failure: OnFailure::Continue }))
}

fn random_job(rng: &mut Rng, shape: Shape) -> JobSpec {
    let mut spec = job("payroll");
    spec.retry = RetryPolicy { retries_max: *rng.pick(&[0, 2]), backoff: Backoff::Fixed(hours(2)) };
    spec.start_deadline = rng.percent(30).then(|| hours(4));
    spec.params.insert("mode".into(), (*rng.pick(&["full", "quick"])).into());
    add_shape(rng, &mut spec, shape);
    if rng.percent(40) {
        // Among the children of overlapping runs, a new priority is meant to change who gets a permit.
        let hold = if shape == Shape::Plain && rng.percent(40) { GateHold::Execution } else { GateHold::Run };
        let ordered = hold == GateHold::Run && rng.percent(70);
        let (concurrency, halt_on_failure) = ((!ordered).then_some(1), ordered && rng.percent(40));
        let limits =
            Some(GateLimits { concurrency, hold, ordered, halt_on_failure, ..GateLimits::default() });
        let gate = JobGate::new("accounts".parse().unwrap(), GateKey::new("17").unwrap());
        spec.extension.gate = Some(Box::new(JobGate { limits, ..gate }));
    }
    match rng.below(16) {
        0 => {}
        1 => {
            (spec.on_conflict, spec.extension.debounce) =
                (OnConflict::Replace, Some(Debounce::new(hours(3), None)))
        }
        2 | 3 => spec.schedule = Schedule::TriggerTime(time(13, 9)),
        4 => return spec.into_on_demand(),
        5..=7 => {
            let (count, first) = (rng.percent(50).then_some(3), rng.percent(30).then(|| time(12, 9)));
            spec.schedule = Schedule::Repeat(RepeatSchedule { interval: hours(17), count, first });
        }
        8 | 9 => {
            spec.schedule = cron(rng.pick::<&str>(&["0 0 9 * * ?", "@every 19h", "0 0 9 13,14 1 ? 2027"]))
        }
        _ => {
            spec.schedule = cron(rng.pick::<&str>(&["0 0 9 14 * ?", "0 0 9 13 * ?", "0 0 9,15 13,15 * ?"]));
            (spec.extension.calendar, spec.extension.shift) =
                ("bank".parse().ok(), *rng.pick(&[-2, -1, -1, 0, 1]));
        }
    }
    if spec.is_periodic() {
        spec.rely_on_previous_cycle = rng.percent(60);
        spec.misfire =
            *rng.pick(&[MisfirePolicy::RunOnceLate, MisfirePolicy::Skip, MisfirePolicy::CatchUp(2)]);
        spec.misfire_after = hours(*rng.pick(&[1, 30]));
        spec.extension.spread = rng.percent(40).then(|| hours(rng.between(12, 24)));
        spec.extension.start = rng.percent(15).then(|| time(13, 0));
    }
    spec
}

fn add_shape(rng: &mut Rng, spec: &mut JobSpec, shape: Shape) {
    let first = Step { retry: spec.retry, delay: rng.percent(25).then(|| hours(3)), ..step("first", &[]) };
    let when = *rng.pick(&[When::Success, When::Always]);
    let second = Step { approval: rng.percent(30), when, ..step("second", &["first"]) };
    match shape {
        Shape::Plain | Shape::Returned => return,
        Shape::Shards | Shape::Broadcast => {
            let children = if shape == Shape::Shards { Children::Shards(2) } else { Children::Broadcast };
            spec.extension.sharding = Some(Box::new(FanOut::of(children)));
            return;
        }
        Shape::Steps => spec.extension.workflow = workflow(vec![first, second]),
        Shape::Nested => {
            let first = Step { optional: rng.percent(50), secrets: rng.percent(50).then(Vec::new), ..first };
            let is_full = Condition {
                operand: Operand::Param("mode".into()),
                comparison: Comparison::Equals,
                value: "full".into(),
            };
            let second = Step { only_if: rng.percent(50).then(|| Box::new(is_full)), ..second };
            let group = Step { kind: None, workflow: workflow(vec![first, second]), ..step("group", &[]) };
            spec.extension.workflow = workflow(vec![group]);
        }
    }
    // Steps have their own retries.
    spec.retry = RetryPolicy::default();
}

fn event(rng: &mut Rng, spec: &JobSpec, shape: Shape) -> Event {
    let way = *rng.pick(&WAYS);
    match rng.below(32) {
        0..=5 => Event::Edit(way, *rng.pick(&[Field::Metadata, Field::Priority, Field::Timeout])),
        6 | 7 => Event::Edit(way, Field::DistantEnd),
        8..=10 if spec.extension.calendar.is_some() => {
            Event::Holidays(holidays(rng), rng.percent(50).then_some(way))
        }
        11..=15 => Event::Hours(*rng.pick(&[1, 5, 11, 11, 26])),
        16 => Event::UntilNextOccurrence,
        17 | 18 => Event::Finish(Action::ExecuteSuccess),
        19 | 20 => {
            Event::Finish(*rng.pick(&[Action::ExecuteLater, Action::ExecuteLater, Action::ExecuteFailed]))
        }
        21 => Event::Suspend,
        22 | 23 => Event::Resume,
        24 => Event::Trigger,
        25 => rng.pick(&[Event::Retry, Event::Return]).clone(),
        26 if spec.extension.gate.is_some() => Event::Rival,
        27 if matches!(shape, Shape::Steps | Shape::Nested) => Event::Approve,
        8 | 9 if spec.is_on_demand() => Event::Trigger,
        _ => Event::Dispatch,
    }
}

fn holidays(rng: &mut Rng) -> Vec<i8> {
    (13..=15).filter(|_| rng.percent(45)).collect()
}
