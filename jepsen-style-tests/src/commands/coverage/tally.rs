//! Reads the figures of the report from the directory of a finished test run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::checker::{ACKNOWLEDGED_SUBMITS, REPEATS};
use crate::commands::run::{FINAL_POWER_LOSS, lines};
use crate::history::format::{Fault, FaultEdge, FaultOutcome};
use crate::nemesis::Nemesis;
use crate::workflows::evidence::{EVIDENCE_FILE, WorkflowEvidence};

/// The figures of one test run, or of several.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// The acknowledged jobs. For workflows, the jobs and children that a TaskTracker executed.
    pub(crate) jobs: usize,
    /// The findings of an acknowledged job that is missing, was not executed or did not finish.
    pub(crate) losses: usize,
    /// The executions that did their work to the end, but whose result was lost, so that their run started again.
    pub(crate) repeats: usize,
    /// The number of injected faults of each nemesis.
    pub(crate) faults: BTreeMap<String, usize>,
    /// The faults that could not be injected or healed as planned.
    pub(crate) failed_faults: BTreeSet<String>,
}

#[derive(Deserialize)]
struct Results {
    rules: Vec<RuleResult>,
}

#[derive(Deserialize)]
struct RuleResult {
    id: String,
    violations: usize,
    counts: BTreeMap<String, usize>,
}

impl Tally {
    /// # Errors
    /// If the test run did not complete.
    pub(super) fn read(dir: &Path) -> anyhow::Result<Tally> {
        let read = |name: &str| fs::read(dir.join(name)).with_context(|| format!("cannot read {name}"));
        let mut tally = if dir.join(EVIDENCE_FILE).exists() {
            serde_json::from_slice::<WorkflowEvidence>(&read(EVIDENCE_FILE)?)?.tally()
        } else {
            let Results { rules } = serde_json::from_slice(&read("results.json")?)?;
            let count = |label: &str| rules.iter().find_map(|rule| rule.counts.get(label).copied());
            let of_losses = rules.iter().filter(|rule| ["B1", "B4"].contains(&rule.id.as_str()));
            Tally {
                jobs: count(ACKNOWLEDGED_SUBMITS).context("no job was acknowledged")?,
                losses: of_losses.map(|rule| rule.violations).sum(),
                repeats: count(REPEATS).context("the repeats were not counted")?,
                ..Tally::default()
            }
        };
        tally.count_faults(&lines(&dir.join("nemesis.jsonl"))?);
        Ok(tally)
    }

    /// Counts only the faults of nemeses. The final power loss and the kills by jobs are not among them.
    pub(super) fn count_faults(&mut self, faults: &[Fault]) {
        let is_of_nemesis = |fault: &&Fault| {
            Nemesis::ALL.iter().any(|nemesis| nemesis.name() == fault.kind)
                && fault.detail != FINAL_POWER_LOSS
        };
        for fault in faults.iter().filter(is_of_nemesis) {
            if fault.outcome != FaultOutcome::Installed {
                self.failed_faults.insert(format!("{} ({})", fault.kind, fault.detail));
            } else if fault.f == FaultEdge::Start {
                *self.faults.entry(fault.kind.clone()).or_default() += 1;
            }
        }
    }

    pub(super) fn fault_count(&self) -> usize {
        self.faults.values().sum()
    }

    pub(super) fn add(&mut self, other: &Tally) {
        self.jobs += other.jobs;
        self.losses += other.losses;
        self.repeats += other.repeats;
        for (kind, count) in &other.faults {
            *self.faults.entry(kind.clone()).or_default() += count;
        }
    }
}
