//! Generates the workflows of each workload from a seed. The clients turn a plan into a job, and the checker
//! derives the expected outcome from the same plan.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde::{Deserialize, Serialize};

use super::job_set::{self, SetRequest};
use super::program::Program;
use super::script::Script;

/// The steps of a `fanout` workflow.
pub(super) const PRODUCER: &str = "produce";
pub(super) const MAPPER: &str = "map";
pub(super) const REDUCER: &str = "reduce";
/// The number of shards in the first step of each branch of a `tree-cancel` workflow.
pub(super) const LEAVES: u32 = 3;
/// More items than fit into one `Emit` call.
pub(super) const TWO_BATCHES: u32 = 1_010;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum WorkflowWorkload {
    /// Random graphs with conditions, shards, failures and a manual retry.
    Dag,
    /// Producers that die while they emit items, with a retention of one second.
    Fanout,
    /// Nested workflows that are suspended, resumed and cancelled.
    TreeCancel,
    /// Sharded and broadcast jobs that require labels.
    Routes,
    /// Jobs behind concurrency limits, rates and ordered keys, with cancels, deletes, retries and limit changes.
    Gates,
    /// Cron jobs whose calendar changes while they are being planned.
    Calendar,
    /// Jobs that store results and a cursor, fail, snooze, wait, and receive numbered signals.
    Checkpoints,
    /// Jobs with the at-most-once option or mark, some of which fail or kill their TaskTracker.
    AtMostOnce,
    /// Job sets with a cron, a repeat and a one-shot job, which are applied, edited and pruned.
    Schedules,
}

/// One workflow and the client's actions on it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Plan {
    /// Each step follows only earlier ones. A run that ends dead is retried once.
    Dag(Vec<DagStep>),
    /// Each producer emits `items` items. The first execution of the first producer dies.
    Fanout { producers: u32, items: u32, parallel: u32, kills_tasktracker: bool },
    /// The client waits for the given number of milliseconds before each action.
    Tree { branches: u32, actions: Vec<(u64, Action)> },
    /// Without `shards`, the job is a broadcast.
    Routes { shards: Option<u32>, labels: BTreeMap<String, String>, is_sticky: bool },
    /// With `permits`, the script runs after the faults, and its jobs must hold that many permits at once.
    Gate { script: Script, permits: Option<u32> },
    /// The client sets `finished_until` to the time in milliseconds up to which it saw all runs finish.
    Calendar { script: Script, finished_until: i64 },
    /// The client sends one signal for each round. A run that ends dead is retried once.
    Program(Program),
    /// The client adds the responses.
    JobSet(Vec<SetRequest>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DagStep {
    /// The positions of the predecessors.
    pub(super) after: Vec<usize>,
    pub(super) when: When,
    pub(super) children: u32,
    pub(super) tolerate: u32,
    pub(super) work: Work,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum When {
    Success,
    Failure,
    Always,
}

/// How the children of an ordinary step behave.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Work {
    pub(super) ms: u64,
    /// The children with an index below this number fail permanently.
    pub(super) failing: u32,
    /// If true, no child fails in a manual retry of the workflow.
    pub(super) recovers: bool,
    /// If true, each child needs one automatic retry.
    pub(super) is_flaky: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Suspend,
    Resume,
    Cancel,
}

impl WorkflowWorkload {
    pub(crate) const ALL: [WorkflowWorkload; 9] = [
        Self::Dag,
        Self::Fanout,
        Self::TreeCancel,
        Self::Routes,
        Self::Gates,
        Self::Calendar,
        Self::Checkpoints,
        Self::AtMostOnce,
        Self::Schedules,
    ];

    pub(crate) fn name(self) -> String {
        clap::ValueEnum::to_possible_value(&self)
            .map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Returns whether the workload's rules need the events of the log.
    pub(crate) fn reads_log(self) -> bool {
        matches!(self, Self::Gates | Self::Calendar | Self::Schedules)
    }

    /// `number` counts the client's earlier plans.
    pub(super) fn generate(self, client: &str, number: usize, rng: &mut Rng) -> Plan {
        match self {
            Self::Checkpoints => Plan::Program(Program::resumable(rng)),
            Self::AtMostOnce => Plan::Program(Program::at_most_once(number, rng)),
            Self::Gates => Plan::Gate { script: Script::gate(client, rng), permits: None },
            Self::Calendar => Plan::Calendar { script: Script::calendar(client, rng), finished_until: 0 },
            Self::Schedules => Plan::JobSet(job_set::generate(rng)),
            Self::Dag => random_dag(rng),
            Self::Fanout => {
                let (producers, items, parallel) = match rng.u8(..10) {
                    0 => (1, TWO_BATCHES, 32),
                    _ => (rng.u32(1..=2), rng.u32(..30), rng.u32(2..=8)),
                };
                Plan::Fanout { producers, items, parallel, kills_tasktracker: rng.u8(..8) == 0 }
            }
            Self::TreeCancel => random_tree(rng),
            Self::Routes => {
                // Each of these sets is offered by one or two TaskTrackers.
                let sets: [&[(&str, &str)]; 4] = [
                    &[("zone", "a")],
                    &[("zone", "b")],
                    &[("disk", "ssd")],
                    &[("zone", "a"), ("disk", "ssd")],
                ];
                let labels = sets[rng.usize(..sets.len())].iter();
                let labels = labels.map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
                let shards = (rng.u8(..4) > 0).then(|| rng.u32(1..=12));
                Plan::Routes { shards, labels, is_sticky: shards.is_some() && rng.u8(..4) == 0 }
            }
        }
    }
}

impl Plan {
    pub(super) fn workload(&self) -> WorkflowWorkload {
        match self {
            Plan::Dag(_) => WorkflowWorkload::Dag,
            Plan::Fanout { .. } => WorkflowWorkload::Fanout,
            Plan::Tree { .. } => WorkflowWorkload::TreeCancel,
            Plan::Routes { .. } => WorkflowWorkload::Routes,
            Plan::Gate { .. } => WorkflowWorkload::Gates,
            Plan::Calendar { .. } => WorkflowWorkload::Calendar,
            Plan::Program(Program { protected: None, .. }) => WorkflowWorkload::Checkpoints,
            Plan::Program(_) => WorkflowWorkload::AtMostOnce,
            Plan::JobSet(_) => WorkflowWorkload::Schedules,
        }
    }
}

/// Returns the name of the step at this position of a graph.
pub(super) fn step_name(position: usize) -> String {
    format!("s{position}")
}

/// Returns the labels that a TaskTracker offers.
pub(crate) fn labels_of(tasktracker: &str) -> &'static [(&'static str, &'static str)] {
    match tasktracker {
        "w1" => &[("zone", "a"), ("disk", "ssd")],
        "w2" => &[("zone", "a")],
        _ => &[("zone", "b"), ("disk", "ssd")],
    }
}

fn random_dag(rng: &mut Rng) -> Plan {
    let mut steps: Vec<DagStep> = Vec::new();
    for position in 0..rng.usize(2..=9) {
        let after: Vec<usize> = (0..position).filter(|_| rng.usize(..=position) < 2).collect();
        let follows_handler = after.iter().any(|before| steps[*before].when == When::Failure);
        let when = match rng.u8(..6) {
            _ if after.is_empty() => When::Success,
            0 => When::Failure,
            1 => When::Always,
            // A step that runs on success may not follow a failure handler.
            _ if follows_handler => When::Always,
            _ => When::Success,
        };
        let children = if rng.bool() { 1 } else { rng.u32(2..=4) };
        let work = Work {
            ms: rng.u64(..60),
            failing: if rng.u8(..4) == 0 { rng.u32(1..=children) } else { 0 },
            recovers: rng.u8(..4) > 0,
            is_flaky: rng.u8(..5) == 0,
        };
        steps.push(DagStep { after, when, children, tolerate: rng.u32(..children), work });
    }
    Plan::Dag(steps)
}

fn random_tree(rng: &mut Rng) -> Plan {
    let mut actions = Vec::new();
    for _ in 0..rng.u8(1..=2) {
        actions.extend([(rng.u64(..200), Action::Suspend), (rng.u64(100..400), Action::Resume)]);
    }
    if rng.bool() {
        // Some trees are cancelled while they are suspended.
        actions.truncate(rng.usize(..=actions.len()));
        actions.push((rng.u64(..200), Action::Cancel));
    }
    Plan::Tree { branches: rng.u32(4..=8), actions }
}
