//! Runs a job with random options in each shape, and compares it with the plain job.

use std::collections::BTreeMap;

use raftsman_domain::extension::JobExtension;
use raftsman_domain::{
    Action, Backoff, Children, FanOut, GateHold, GateLimits, JobGate, JobSpec, Millis, MisfirePolicy,
    NotifyPolicy, OnConflict, Rate, RetryPolicy, Route, RunId, Schedule, SecretParams, SpawnTarget, Step,
    TraceContext, When,
};

use super::cluster::{Cluster, Program, Programs, START, View, client_group, offered_labels};
use super::differences::{self, Rule, Shape};
use super::{Dice, Reached, first_difference};
use crate::Command;
use crate::rules::backfills::backfill_job;
use crate::schema::checkpoint::CheckpointOperation;
use crate::schema::level::{CHECKPOINTS, V0_2_0};
use crate::schema::row::FinalState;
use crate::tests::helpers::{cancel, group, operation};
use crate::tests::workflows::{step, workflow};

pub(super) const SITUATIONS: [&str; 9] = [
    "a retry",
    "a reclaim",
    "a timeout",
    "a stopped execution",
    "a missed deadline",
    "feedback",
    "returned steps",
    "a resumed run",
    "a failure handler",
];

#[derive(Debug)]
struct Case {
    job: JobSpec,
    programs: Programs,
    /// Whether a step inherits all that it can, instead of setting it.
    inherits: bool,
    /// If set, the job is stored without a schedule and triggered with these params.
    trigger_params: Option<BTreeMap<String, String>>,
    busy_for: Millis,
    operation: Option<Operation>,
}

#[derive(Clone, Copy, Debug)]
enum Operation {
    Cancel { after: Millis },
    Suspend { after: Millis, duration: Millis },
}

pub(super) fn check(seed: u64, level: u32, reached: &mut Reached) -> Result<(), String> {
    let dice = &mut Dice { seed, throws: 0 };
    let mut case = Case::random(dice);
    case.job.extension.at_most_once =
        level >= CHECKPOINTS && case.job.retry.retries_max == 0 && dice.one_in(3);
    case.job.extension.secret_payload =
        level >= raftsman_domain::level::SECRET_PAYLOADS && seed.is_multiple_of(3);
    if level >= V0_2_0 {
        case.job.extension.failure_handler = seed.is_multiple_of(2).then(|| "failed".parse().unwrap());
        case.job.extension.reclaims_max = seed.is_multiple_of(5).then_some(0);
    }
    let calls = [
        CheckpointOperation::Result("value".into()),
        CheckpointOperation::Wait(dice.hours(3)),
        CheckpointOperation::Receive { signal: "go".into(), timeout: dice.hours(3) },
        CheckpointOperation::Snooze(dice.hours(3)),
        CheckpointOperation::AtMostOnce,
    ];
    case.programs.get_mut(&case.job.kind).unwrap().checkpoint = dice.one_in(2).then(|| dice.pick(&calls));
    let run = |job: &JobSpec, shape| {
        case.run(job, shape, level).map_err(|error| format!("{shape:?}: {error}\n{case:?}"))
    };
    let mut plain_runs = vec![(case.job.clone(), run(&case.job, None)?)];
    note_situations(&plain_runs[0].1, reached);
    for shape in Shape::OF_JOBS {
        let mut submitted = case.job.clone();
        for difference in differences::of(shape) {
            if let Rule::Unsupported(rule) = difference.rule {
                difference.apply(&mut submitted, rule, reached);
            }
        }
        let mut job = submitted.clone();
        for difference in differences::of(shape) {
            if let Rule::Job(rule) = difference.rule {
                difference.apply(&mut job, rule, reached);
            }
        }
        if !plain_runs.iter().any(|(known, _)| *known == job) {
            plain_runs.push((job.clone(), run(&job, None)?));
        }
        let mut expected = plain_runs.iter().find(|(known, _)| *known == job).unwrap().1.clone();
        for difference in differences::of(shape) {
            if let Rule::View(rule) = difference.rule {
                difference.apply(&mut expected, |view| rule(view, &job), reached);
            }
        }
        let actual = run(&submitted, Some(shape))?;
        if actual != expected {
            return Err(format!("{shape:?}: {}\n{case:?}", first_difference(&expected, &actual)));
        }
    }
    Ok(())
}

fn note_situations(plain: &View, reached: &mut Reached) {
    let occurred: [bool; SITUATIONS.len()] = [
        plain.executions.iter().any(|execution| execution.retries > 0),
        plain.executions.iter().any(|execution| execution.reclaims > 0),
        plain.has_logged("timed out"),
        plain.has_logged("stopped"),
        matches!(plain.end.state, FinalState::Skipped { .. }),
        !plain.feedback.is_empty(),
        plain.executions.iter().any(|execution| execution.kind.as_str() == "next"),
        plain.executions.iter().any(|execution| execution.has_checkpoints),
        plain.handlers > 0,
    ];
    reached
        .extend(SITUATIONS.into_iter().zip(occurred).filter_map(|(name, occurred)| occurred.then_some(name)));
}

impl Case {
    fn random(dice: &mut Dice) -> Case {
        let job = random_job(dice);
        let next = Step { need_feedback: dice.one_in(2), ..step("next", &[]) };
        let ends =
            [None, Some(Action::ExecuteFailed), Some(Action::ExecuteLater), Some(Action::ExecuteException)];
        let work = Program {
            duration: dice.hours(4),
            attempts: (0..dice.below(3)).map(|_| dice.pick(&ends)).collect(),
            result: "done".into(),
            items: 0,
            checkpoint: None,
            steps: (!job.extension.may_spawn.is_empty()).then(|| workflow(vec![next])),
        };
        let next = Program { duration: dice.hours(2), result: "continued".into(), ..Program::default() };
        Case {
            programs: [(job.kind.clone(), work), ("next".parse().unwrap(), next)].into(),
            job,
            inherits: dice.one_in(2),
            trigger_params: dice.one_in(5).then(|| [("day".into(), "monday".into())].into()),
            busy_for: if dice.one_in(3) { dice.hours(4) } else { Millis::ZERO },
            operation: match dice.below(6) {
                0 => Some(Operation::Cancel { after: dice.hours(4) }),
                1 => Some(Operation::Suspend { after: dice.hours(4), duration: dice.hours(4) }),
                _ => None,
            },
        }
    }

    /// Runs the job in a shape, or as a plain job.
    fn run(&self, job: &JobSpec, shape: Option<Shape>, level: u32) -> Result<View, String> {
        let mut cluster = Cluster::at_level(level);
        let run = self.start(&mut cluster, job.clone(), shape);
        cluster.busy_until = START + self.busy_for;
        cluster.operations = match self.operation {
            None => Vec::new(),
            Some(Operation::Cancel { after }) => vec![(START + after, cancel(run.job))],
            Some(Operation::Suspend { after, duration }) => vec![
                (START + after, Command::suspend(operation(run.job))),
                (START + after + duration, Command::Resume(operation(run.job))),
            ],
        };
        cluster.finish(run, &self.programs)
    }

    fn start(&self, cluster: &mut Cluster, mut job: JobSpec, shape: Option<Shape>) -> RunId {
        let start = |cluster: &mut Cluster, job| match &self.trigger_params {
            Some(params) => cluster.run_on_demand(job, params.clone()),
            None => cluster.submit(job),
        };
        match shape {
            None => {}
            Some(Shape::Shard) => job.extension.sharding = Some(Box::new(FanOut::of(Children::Shards(1)))),
            Some(Shape::Broadcast) => {
                job.extension.sharding = Some(Box::new(FanOut::of(Children::Broadcast)));
            }
            Some(Shape::Step) => job.extension.workflow = Some(workflow(vec![self.extract_step(&mut job)])),
            Some(Shape::Nested | Shape::Group) => {
                let inner = self.extract_step(&mut job);
                let outer = Step { kind: None, sticky: inner.sticky, ..step("outer", &[]) };
                job.extension.workflow =
                    Some(workflow(vec![Step { workflow: Some(workflow(vec![inner])), ..outer }]));
            }
            Some(Shape::Returned) => {
                let returned = self.extract_step(&mut job);
                job.extension.may_spawn = vec![spawn_target("next"), spawn_target("work")];
                let run = start(cluster, job);
                cluster.return_steps(workflow(vec![returned]));
                return run;
            }
            Some(Shape::Backfill) => {
                job.params.extend(self.trigger_params.clone().unwrap_or_default());
                if job.extension.gate.is_some() {
                    // A backfill relies on its job to declare the gate.
                    cluster.submit(job.clone().into_on_demand());
                }
                let times = FanOut::of(Children::PlannedTimes(vec![START].into()));
                return cluster.submit(backfill_job(&job, "backfill".parse().unwrap(), times));
            }
        }
        start(cluster, job)
    }

    /// Moves the options of a job into a step, and leaves the job of the step's workflow. A new field of steps must be
    /// added here, and to `groups` if it concerns other steps.
    fn extract_step(&self, job: &mut JobSpec) -> Step {
        use std::mem::{replace, take};
        let is_own = !self.inherits;
        let mut route = job.extension.route.as_deref().cloned().unwrap_or_default();
        let step = Step {
            name: "work".parse().unwrap(),
            kind: Some(replace(&mut job.kind, "workflow".parse().unwrap())),
            node_group: is_own.then(group),
            content_type: is_own.then(|| replace(&mut job.content_type, "text/other".parse().unwrap())),
            payload: is_own.then(|| replace(&mut job.payload, "other".into())),
            params: if is_own { take(&mut job.params) } else { BTreeMap::new() },
            priority: is_own.then(|| replace(&mut job.priority, 1)),
            labels: if is_own { take(&mut route.labels) } else { BTreeMap::new() },
            may_spawn: if is_own { take(&mut job.extension.may_spawn) } else { Vec::new() },
            secrets: is_own.then(|| job.secret_params.reveal().keys().cloned().collect()),
            retry: take(&mut job.retry),
            run_timeout: job.run_timeout.take(),
            start_deadline: job.start_deadline.take(),
            need_feedback: take(&mut job.need_feedback),
            gate: job.extension.gate.take(),
            at_most_once: is_own && take(&mut job.extension.at_most_once),
            sticky: route.sticky_key.is_some(),
            // A plain job has no counterpart of these.
            payload_from: None,
            after: Vec::new(),
            when: When::Success,
            only_if: None,
            optional: false,
            delay: None,
            approval: false,
            approvers: Vec::new(),
            signal: None,
            fan_out: FanOut::default(),
            workflow: None,
        };
        job.extension.route = route.unless_empty();
        step
    }
}

/// Names every field, so that a new one does not compile until it is generated here.
fn random_job(dice: &mut Dice) -> JobSpec {
    let mut params =
        |name: &str| (0..dice.below(3)).map(|n| (format!("{name}{n}"), format!("value {n}"))).collect();
    let (params, secrets) = (params("param"), params("secret"));
    let route = Route {
        labels: if dice.one_in(3) { offered_labels() } else { BTreeMap::new() },
        sticky_key: dice.one_in(3).then(|| "customer".into()),
        pin: None,
    };
    let extension = JobExtension {
        route: route.unless_empty(),
        may_spawn: dice.one_in(4).then(|| spawn_target("next")).into_iter().collect(),
        gate: dice.one_in(4).then(|| random_gate(dice)),
        description: dice.pick(&["", "Settles the accounts"]).into(),
        owner: dice.one_in(2).then(|| "finance".parse().unwrap()),
        tags: dice.one_in(2).then(|| "nightly".parse().unwrap()).into_iter().collect(),
        notify: NotifyPolicy { on_failure: dice.one_in(2), ..NotifyPolicy::default() },
        // Only the leader's alarm rules read this.
        finish_within: None,
        // This writes only the queues of targets, and the random test of job sets varies it.
        report_on: None,
        // This changes only finished runs, and the random test of job sets varies it.
        close_failures: raftsman_domain::CloseFailures::Manually,
        // `check` sets these, because they depend on the feature level.
        at_most_once: false,
        secret_payload: false,
        failure_handler: None,
        reclaims_max: None,
        // `Case::start` and the cluster set these.
        workflow: None,
        sharding: None,
        on_demand: false,
        parent: None,
        actor: None,
        backfill: None,
        keeps_position: false,
        secret_by_kind: false,
        failure: None,
        // These decide when a run is created, which is before its shape has any effect.
        debounce: None,
        calendar: None,
        shift: 0,
        start: None,
        end: None,
        spread: None,
        fixed_delay: false,
        count_runs: false,
        counts_skipped: false,
    };
    // Jitter depends on the run id, so it would differ between the shapes.
    let exponential =
        Backoff::Exponential { initial: dice.hours(1), max: Millis::from_secs(5000), jitter_percent: 0 };
    let backoffs = [Backoff::Fixed(dice.hours(1)), exponential];
    let traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01".into();
    JobSpec {
        task_id: "task".parse().unwrap(),
        node_group: group(),
        kind: "work".parse().unwrap(),
        content_type: dice.pick(&["text/plain", "application/json"]).parse().unwrap(),
        payload: dice.pick(&["", "42"]).into(),
        params,
        secret_params: SecretParams::new(secrets),
        priority: dice.pick(&[-5, 100, 700]),
        retry: RetryPolicy { retries_max: dice.below(3), backoff: dice.pick(&backoffs) },
        run_timeout: dice.one_in(3).then(|| dice.hours(6)),
        start_deadline: dice.one_in(3).then(|| dice.hours(2)),
        submit_node_group: Some(client_group()),
        need_feedback: dice.one_in(2),
        trace: dice.one_in(3).then(|| TraceContext { traceparent, tracestate: String::new() }),
        submitted_by: dice.pick(&["", "ann"]).into(),
        extension: extension.into(),
        // These also decide only when a run is created.
        schedule: Schedule::RealTime,
        rely_on_previous_cycle: true,
        misfire: MisfirePolicy::default(),
        misfire_after: Millis::from_secs(60),
        on_conflict: OnConflict::default(),
    }
}

/// The rate delays retries, which makes the gate observable.
fn random_gate(dice: &mut Dice) -> Box<JobGate> {
    let limits = if dice.one_in(3) {
        GateLimits { concurrency: Some(1), hold: GateHold::Run, ..GateLimits::default() }
    } else {
        GateLimits {
            rate: Some(Rate { count: 1, period: dice.hours(12), burst: None }),
            ..GateLimits::default()
        }
    };
    Box::new(JobGate { limits: Some(limits), ..JobGate::new("api".parse().unwrap(), "key".parse().unwrap()) })
}

fn spawn_target(kind: &str) -> SpawnTarget {
    SpawnTarget { kind: kind.parse().unwrap(), node_group: None }
}
