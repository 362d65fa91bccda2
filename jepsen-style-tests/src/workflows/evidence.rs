//! The contents of `workflows.json`, which holds everything that the workflow checker reads. States are named
//! as in the protocol, without their prefix.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::log_events::LogEvent;
use super::plan::{Action, Plan, WorkflowWorkload};
use crate::commands::coverage::Tally;

pub(crate) const EVIDENCE_FILE: &str = "workflows.json";
/// The file in which each TaskTracker records its observations.
pub(crate) const OBSERVATIONS_FILE: &str = "steps.jsonl";
/// The state of a run that retention removed before the client could read it.
pub(super) const EXPIRED: &str = "EXPIRED";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct WorkflowEvidence {
    pub(crate) workloads: Vec<WorkflowWorkload>,
    pub(crate) cases: Vec<Case>,
    pub(crate) observations: Vec<Observation>,
    /// Empty unless the workloads include `gates`, `calendar` or `schedules`.
    #[serde(default)]
    pub(crate) log: Vec<LogEvent>,
    /// The digest that each JobTracker exported for each log index.
    #[serde(default)]
    pub(crate) digests: BTreeMap<u64, BTreeMap<String, String>>,
    #[serde(default)]
    pub(crate) upgrade: Option<Upgrade>,
    /// Unexpected exits of JobTrackers, and digests that differ.
    pub(crate) cluster_problems: Vec<String>,
    /// True if the host stalled so much that a missed deadline proves nothing.
    pub(crate) was_overloaded: bool,
}

/// The rolling upgrade of a test run that began with an older release.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Upgrade {
    pub(super) first_node: String,
    pub(super) last_node: String,
    /// The entries that the first node applied with the new release, and the last node with the old one.
    pub(super) mixed_entries: Range<u64>,
    /// The feature level after the upgrade, and the highest one of the new release.
    pub(super) level: u32,
    pub(super) level_max: u32,
}

/// One workflow or script, as its client saw it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Case {
    pub(super) task: String,
    pub(super) plan: Plan,
    /// The acknowledged actions, in order.
    pub(super) operations: Vec<Operation>,
    /// The first run, and then its manual retry if there was one.
    pub(super) runs: Vec<FinishedRun>,
    /// Why the client could not follow the workflow to its end.
    pub(super) error: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Operation {
    pub(super) action: Action,
    pub(super) log_index: u64,
    /// True if an earlier attempt was applied. `log_index` is then only an upper bound of its position.
    pub(super) was_replayed: bool,
    /// False if the workflow had already finished.
    pub(super) took_effect: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FinishedRun {
    pub(super) id: String,
    pub(super) state: String,
    /// Empty if the run has expired.
    pub(super) steps: Vec<FinishedStep>,
    #[serde(default)]
    pub(super) outcome_unknown: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FinishedStep {
    pub(super) state: String,
    /// The number of children that succeeded.
    pub(super) succeeded: u32,
}

/// An event in one execution of a child or a program, as its TaskTracker saw it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Observation {
    /// The time on the host's monotonic clock, in nanoseconds.
    pub(super) t: u64,
    pub(super) tasktracker: String,
    /// The task id of the root.
    pub(super) task: String,
    pub(super) parent_run: String,
    pub(super) step: String,
    pub(super) index: u32,
    pub(super) job: String,
    #[serde(default)]
    pub(super) run: String,
    /// The execution id, which is the log position of the dispatch.
    pub(super) execution: u64,
    pub(super) event: Event,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Event {
    Began,
    /// A mapper received this item.
    Received(String),
    /// A reducer read these inputs, each a step name and a result.
    Read(Vec<(String, String)>),
    /// A producer is about to die, after some of its items were committed, or a program during its protected work.
    Dying,
    Succeeded,
    /// The child failed permanently.
    Failed,
    /// A program computes the result of this round, because it found no checkpoint.
    Computing(usize),
    /// The cluster returned this result, which is the id of the execution that computed it.
    Stored {
        round: usize,
        value: u64,
    },
    /// A program read its cursor. A missing cursor counts as 0.
    Loaded(usize),
    /// The cluster acknowledged this value of the cursor.
    Saved(usize),
    /// A program received the signal with this number.
    Signalled {
        round: usize,
        number: usize,
    },
    /// A program begins the work that must not be repeated.
    Protected,
    /// A job of a set runs for this time in milliseconds, with this number in its payload.
    Scheduled {
        planned: i64,
        version: u32,
    },
}

impl WorkflowEvidence {
    /// Counts the jobs, the workflows and scripts that did not end, and the executions that followed a success.
    pub(crate) fn tally(&self) -> Tally {
        let with = |event: Event| self.observations.iter().filter(move |one| one.event == event);
        let last_starts = with(Event::Began).fold(BTreeMap::new(), |mut last, start| {
            let execution: &mut u64 = last.entry(&start.run).or_default();
            *execution = start.execution.max(*execution);
            last
        });
        let repeated = with(Event::Succeeded).filter(|end| last_starts.get(&end.run) > Some(&end.execution));
        Tally {
            jobs: self.observations.iter().map(|one| &one.job).collect::<BTreeSet<_>>().len(),
            losses: self.cases.iter().filter(|case| case.error.is_some()).count(),
            repeats: repeated.count(),
            ..Tally::default()
        }
    }
}

impl Case {
    pub(super) fn new(task: String, plan: Plan) -> Case {
        Case { task, plan, operations: Vec::new(), runs: Vec::new(), error: None }
    }
}

impl Observation {
    /// Identifies the child within its tree.
    pub(super) fn child(&self) -> (&str, &str, u32) {
        (&self.parent_run, &self.step, self.index)
    }

    /// Returns the run of a program that its client follows: the program's own, or that of its workflow.
    pub(super) fn followed_run(&self) -> &str {
        if self.parent_run.is_empty() { &self.run } else { &self.parent_run }
    }
}

/// Returns the text of an item. It names the execution, so that items of a dead producer are recognizable.
pub(super) fn item_text(execution: u64, number: u32) -> String {
    format!("{execution}:{number}")
}
