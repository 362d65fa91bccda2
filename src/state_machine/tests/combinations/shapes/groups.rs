//! Runs a random workflow twice, flat and with a part of it wrapped in a group, and compares the two runs.
//!
//! Only the part's first step depends on outside steps, and those depend only on its step [`EXIT`]. The group takes that
//! name, so that the other steps need no change.

use std::fmt;
use std::mem::take;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::limits::RESULT_BYTES_MAX;
use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{
    Action, Children, Millis, OnFailure, Outcome, SecretParams, Step, StepName, When, Workflow,
};

use super::cluster::{Cluster, Program, Programs, START, View, client_group};
use super::differences::{self, Rule, Shape};
use super::{Dice, Reached, first_difference};
use crate::Command;
use crate::schema::command::{RequestKey, Terminate};
use crate::schema::level::{COMPOSITION, NEWEST};
use crate::schema::row::FinalState;
use crate::schema::workflow::{StepRow, StepState};
use crate::tests::helpers::{cancel, operation, plain_job};
use crate::tests::workflows::step;

pub(super) const EXIT: &str = "exit";
const CLEANUP: &str = "cleanup";
pub(super) const SITUATIONS: [&str; 8] = [
    "a successful workflow",
    "a failure in the group",
    "cleanup in a halted group",
    "inputs into the group",
    "items into the group",
    "a payload into the group",
    "items out of the group",
    "a payload out of the group",
];

#[derive(Clone, PartialEq)]
pub(super) struct Case {
    /// The flat workflow. The kind of each step is its name.
    pub(super) steps: Vec<Step>,
    /// The positions of the steps to wrap.
    pub(super) part: Range<usize>,
    pub(super) on_failure: OnFailure,
    pub(super) programs: Programs,
    /// The number of groups around the part.
    depth: u32,
    interruption: Option<(Interruption, Millis)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Interruption {
    Timeout,
    Stop,
    Cancel,
    Suspension,
}

pub(super) fn check(seed: u64, level: u32, reached: &mut Reached) -> Result<(), String> {
    compare(Case::random(&mut Dice { seed, throws: 0 }, level), level, reached)
}

fn compare(mut case: Case, level: u32, reached: &mut Reached) -> Result<(), String> {
    let rules = || differences::of(Shape::Group).map(|difference| (difference, difference.rule));
    for (difference, rule) in rules() {
        if let Rule::BothWorkflows(rule) = rule {
            difference.apply(&mut case, rule, reached);
        }
    }
    let (mut actual, group) = case.run(case.wrapped(), level)?;
    let mut flat = case.clone();
    for (difference, rule) in rules() {
        if let Rule::FlatWorkflow(rule) = rule {
            difference.apply(&mut flat, |flat| rule(flat, &group), reached);
        }
    }
    let (mut expected, _) = case.run(flat.steps, level)?;
    case.note_situations(&actual, &group, reached);
    for (difference, rule) in rules() {
        if let Rule::BothViews(rule) = rule {
            difference.apply(&mut expected, |view| rule(view, &case, &group), reached);
            rule(&mut actual, &case, &group);
        }
    }
    if actual == expected {
        return Ok(());
    }
    Err(format!("{}\n{case}", case.describe_difference(&expected, &actual)))
}

impl Case {
    fn random(dice: &mut Dice, level: u32) -> Case {
        let mut steps: Vec<Step> = Vec::new();
        for name in &["a", "b"][..dice.below(3) as usize] {
            steps.push(random_step(dice, name, steps.last(), level));
        }
        let first = steps.len();
        for name in &["first", "second", EXIT][dice.pick(&[0, 1, 2, 2])..] {
            let mut step = random_step(dice, name, steps.last(), level);
            (step.after, step.when) =
                (steps.last().map(|last| last.name.clone()).into_iter().collect(), When::Success);
            steps.push(step);
        }
        let exit = steps[steps.len() - 1].clone();
        let successors = &["y", "z"][..dice.pick(&[0, 1, 1, 2])];
        if dice.one_in(3) {
            // Only cleanup steps may follow a step that runs on failure.
            let when = if successors.is_empty() { When::Failure } else { When::Always };
            steps.push(Step { when, payload: Some(CLEANUP.into()), ..step(CLEANUP, &[EXIT]) });
        }
        let part = first..steps.len();
        if part.len() > 1 {
            // On the group, these would apply to all of its steps.
            let entry = &mut steps[first];
            entry.fan_out = if has_items(entry) { Default::default() } else { entry.fan_out.clone() };
            entry.optional &= !reads_data(entry);
        } else if dice.one_in(4) {
            steps[first].when = When::Always;
        }
        for name in successors {
            let mut successor = random_step(dice, name, Some(&exit), level);
            if !successor.after.is_empty() && dice.one_in(6) {
                successor.when = When::Failure;
            }
            steps.push(successor);
        }
        if dice.one_in(3) {
            steps.push(random_step(dice, "beside", None, level));
        }
        let stop = if level >= COMPOSITION { Interruption::Stop } else { Interruption::Timeout };
        let interruptions = [Interruption::Timeout, stop, Interruption::Cancel, Interruption::Suspension];
        Case {
            programs: steps
                .iter()
                .map(|step| (step.kind.clone().unwrap(), random_program(dice, step)))
                .collect(),
            steps,
            part,
            on_failure: dice.pick(&[OnFailure::Continue, OnFailure::Stop]),
            depth: dice.pick(&[1, 1, 1, 2]),
            interruption: dice.one_in(2).then(|| (dice.pick(&interruptions), dice.hours(8))),
        }
    }

    pub(super) fn is_inside(&self, name: &str) -> bool {
        self.steps[self.part.clone()].iter().any(|step| step.name.as_str() == name)
    }

    /// Returns the steps with a group in place of the part. What refers to outside steps moves to the group.
    fn wrapped(&self) -> Vec<Step> {
        let mut inner = self.steps[self.part.clone()].to_vec();
        for _ in 0..self.depth {
            let entry = &mut inner[0];
            let mut group = Step::new(StepName::new(EXIT).unwrap());
            let is_conditional = reads_data(entry) || entry.when != When::Success;
            if is_conditional {
                (group.optional, group.only_if) = (take(&mut entry.optional), entry.only_if.take());
            }
            if has_items(entry) {
                entry.payload = None;
            }
            if is_conditional && self.part.len() == 1 {
                group.fan_out = take(&mut entry.fan_out);
            }
            (group.after, group.when) = (take(&mut entry.after), take(&mut entry.when));
            group.payload_from = entry.payload_from.take();
            group.workflow = Some(Arc::new(Workflow { steps: inner, on_failure: self.on_failure }));
            inner = vec![group];
        }
        let mut steps = self.steps.clone();
        steps.splice(self.part.clone(), inner);
        steps
    }

    /// Also returns the final row of the step [`EXIT`].
    fn run(&self, steps: Vec<Step>, level: u32) -> Result<(View, StepRow), String> {
        let mut job = plain_job("flow");
        job.extension.workflow = Some(Arc::new(Workflow { steps, on_failure: self.on_failure }));
        job.params.insert("mode".into(), "full".into());
        job.secret_params = SecretParams::new([("token".into(), "secret".into())].into());
        (job.submit_node_group, job.need_feedback) = (Some(client_group()), true);
        if let Some((Interruption::Timeout, after)) = self.interruption {
            job.run_timeout = Some(after);
        }
        let mut cluster = Cluster::at_level(level);
        let run = cluster.submit(job);
        cluster.operations = match self.interruption {
            None | Some((Interruption::Timeout, _)) => Vec::new(),
            Some((Interruption::Stop, after)) => {
                let stop =
                    Terminate { request: RequestKey::None, run, reason: String::new(), cleanup: false };
                vec![(START + after, Command::Terminate(Terminate { cleanup: true, ..stop }))]
            }
            Some((Interruption::Cancel, after)) => vec![(START + after, cancel(run.job))],
            Some((Interruption::Suspension, after)) => vec![
                (START + after, Command::suspend(operation(run.job))),
                (START + after + after, Command::Resume(operation(run.job))),
            ],
        };
        let view = cluster.finish(run, &self.programs).map_err(|error| format!("{error}\n{self}"))?;
        Ok((view, cluster.step_row(run, EXIT)))
    }

    fn note_situations(&self, view: &View, group: &StepRow, reached: &mut Reached) {
        let execution = |name: &str| view.executions.iter().find(|execution| execution.kind.as_str() == name);
        let ran = |step: &Step| execution(step.name.as_str()).is_some();
        let (entry, successors) = (&self.steps[self.part.start], &self.steps[self.part.end..]);
        let occurred: [bool; SITUATIONS.len()] = [
            view.end.state == FinalState::Succeeded,
            group.state == StepState::Failed,
            group.state == StepState::Cancelled && execution(CLEANUP).is_some(),
            execution(entry.name.as_str()).is_some_and(|execution| !execution.inputs.is_empty()),
            ran(entry) && has_items(entry),
            ran(entry) && entry.payload_from.is_some(),
            successors.iter().any(|step| ran(step) && has_items(step)),
            successors.iter().any(|step| ran(step) && step.payload_from.is_some()),
        ];
        reached.extend(
            SITUATIONS.into_iter().zip(occurred).filter_map(|(name, occurred)| occurred.then_some(name)),
        );
    }

    fn describe_difference(&self, flat: &View, wrapped: &View) -> String {
        for step in &self.steps {
            let [flat, wrapped] = [flat, wrapped].map(|view| {
                view.executions.iter().filter(|one| Some(&one.kind) == step.kind.as_ref()).collect::<Vec<_>>()
            });
            let name = &step.name;
            if flat.len() != wrapped.len() {
                let role = match step.when {
                    _ if has_items(step) => "a fan-out over items",
                    When::Success => "an ordinary step",
                    When::Failure | When::Always => "a cleanup step",
                };
                return format!("{name}, {role}, has {} executions instead of {}", wrapped.len(), flat.len());
            }
            if let Some((flat, wrapped)) = flat.iter().zip(&wrapped).find(|(flat, wrapped)| flat != wrapped) {
                let what = if flat.inputs == wrapped.inputs { "another execution" } else { "other inputs" };
                return format!("{name} has {what}: {}", first_difference(flat, wrapped));
            }
        }
        first_difference(flat, wrapped)
    }
}

/// Shows only the fields that differ from their defaults.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case { steps, part, on_failure, programs, depth, interruption } = self;
        writeln!(
            f,
            "steps {part:?} in {depth} groups, on failure {on_failure:?}, interruption {interruption:?}"
        )?;
        for one in steps {
            let (text, defaults) = (format!("{one:?}"), format!("{:?}", step(one.name.as_str(), &[])));
            let fields: Vec<&str> = text.split(", ").filter(|field| !defaults.contains(field)).collect();
            let Program { duration, attempts, result, items, .. } = &programs[one.kind.as_ref().unwrap()];
            writeln!(f, "  {}: {}", one.name, fields.join(", "))?;
            writeln!(
                f,
                "    takes {duration}, fails {attempts:?}, returns {} bytes and {items} items",
                result.len()
            )?;
        }
        Ok(())
    }
}

fn has_items(step: &Step) -> bool {
    matches!(step.fan_out.children, Children::ItemsFrom(_))
}

fn reads_data(step: &Step) -> bool {
    has_items(step)
        || step.payload_from.is_some()
        || step.only_if.as_ref().is_some_and(|it| it.source().is_some())
}

fn random_step(dice: &mut Dice, name: &str, predecessor: Option<&Step>, level: u32) -> Step {
    let mut step = Step {
        payload: Some(name.to_owned().into()),
        when: if dice.one_in(4) { When::Always } else { When::Success },
        after: predecessor.map(|before| before.name.clone()).into_iter().collect(),
        run_timeout: dice.one_in(10).then(|| dice.hours(4)),
        delay: dice.one_in(10).then(|| dice.hours(1)),
        need_feedback: dice.one_in(4),
        ..step(name, &[])
    };
    step.retry.retries_max = dice.below(2);
    let with_result = predecessor.filter(|before| before.has_one_child()).map(|before| before.name.clone());
    match (dice.below(7), predecessor) {
        (0 | 1, Some(before)) => step.fan_out.children = Children::ItemsFrom(before.name.clone()),
        (2 | 3, _) if with_result.is_some() => {
            (step.payload, step.payload_from) = (None, with_result.clone())
        }
        (4, _) => step.fan_out.children = Children::Shards(2),
        _ => {}
    }
    if !step.has_one_child() {
        (step.fan_out.parallel, step.fan_out.tolerate) = (1 + dice.below(3), dice.below(2));
    }
    if level >= COMPOSITION {
        let (operand, value) = match with_result.filter(|_| dice.one_in(2)) {
            Some(source) => {
                (Operand::Result { step: source.clone(), field: String::new() }, source.to_string())
            }
            None => (Operand::Param("mode".into()), "full".into()),
        };
        let comparison = dice.pick(&[Comparison::Equals, Comparison::NotEquals]);
        step.only_if = dice.one_in(6).then(|| Box::new(Condition { operand, comparison, value }));
        step.optional = dice.one_in(5);
        step.secrets = dice.one_in(5).then(Vec::new);
    }
    step
}

fn random_program(dice: &mut Dice, step: &Step) -> Program {
    let failures = [None, Some(Action::ExecuteFailed), Some(Action::ExecuteException)];
    let result: Bytes =
        if dice.one_in(20) { vec![b'x'; RESULT_BYTES_MAX + 1].into() } else { step.name.to_string().into() };
    Program {
        duration: dice.hours(4),
        attempts: dice.one_in(4).then(|| dice.pick(&failures)).into_iter().collect(),
        result: Outcome::cut_to_limit(result),
        checkpoint: None,
        items: dice.pick(&[0, 1, 1, 2]),
        steps: None,
    }
}

/// The default number of seeds does not reach this combination.
#[test]
fn failed_cleanup_in_a_group_does_not_hide_that_its_data_is_cut_or_missing() {
    let exit = StepName::new(EXIT).unwrap();
    let always = |name| Step { when: When::Always, ..step(name, &[EXIT]) };
    let mut fan_out = always("z");
    fan_out.fan_out.children = Children::ItemsFrom(exit.clone());
    let steps = vec![
        Step { optional: true, ..step(EXIT, &[]) },
        always(CLEANUP),
        Step { payload_from: Some(exit), ..always("y") },
        fan_out,
        Step { when: When::Failure, ..step("page", &["z"]) },
    ];
    let failing = Program { attempts: vec![Some(Action::ExecuteFailed)], ..Program::default() };
    let cut =
        Program { result: Outcome::cut_to_limit(vec![0; 2 * RESULT_BYTES_MAX].into()), ..Program::default() };
    for source in [cut, failing.clone()] {
        let programs = [source, failing.clone()].into_iter().chain(std::iter::repeat(Program::default()));
        let programs = steps.iter().map(|step| step.kind.clone().unwrap()).zip(programs).collect();
        let (steps, on_failure) = (steps.clone(), OnFailure::Continue);
        let case = Case { steps, part: 0..2, on_failure, programs, depth: 1, interruption: None };
        compare(case, NEWEST, &mut Reached::new()).unwrap();
    }
}
