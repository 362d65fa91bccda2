//! The statistics of one test run. They are stored in `summary.json` next to the history, and `jst soak` adds
//! them up.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::cluster::tasktracker::KILLED;
use crate::history::format::{Fault, FaultEdge, FaultOutcome};

const FILE: &str = "summary.json";

/// The statistics of one test run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// The number of acknowledged operations, including reads.
    #[serde(rename = "answered")]
    pub(crate) acknowledged: u64,
    /// The number of acknowledged operations that were writes.
    #[serde(default)]
    pub(crate) changes: u64,
    /// The number of requests that were resent because their client was killed while they were in flight.
    #[serde(default, rename = "inherited")]
    pub(crate) resent: u64,
    /// The hash of the default configuration.
    #[serde(default)]
    pub(crate) config_hash: String,
    /// The number of operations that were definitely not applied.
    #[serde(rename = "refused")]
    pub(crate) rejected: u64,
    /// The number of operations with an unknown outcome.
    pub(crate) unknown: u64,
    /// The number of injected faults, by kind and target.
    pub(crate) faults: BTreeMap<String, u64>,
    /// The number of faults that could not be injected or healed as planned.
    pub(crate) indeterminate: u64,
    /// The problems that the harness found without the checker: unfinished jobs, different digests and
    /// unexpected exits.
    #[serde(rename = "wrong")]
    pub(crate) problems: Vec<String>,
}

impl Summary {
    /// Counts the faults.
    pub(crate) fn count(&mut self, faults: &[Fault]) {
        for fault in faults {
            if fault.outcome == FaultOutcome::Indeterminate {
                self.indeterminate += 1;
            }
            if fault.kind == "unexpected_end" {
                self.problems.push(format!(
                    "{} exited unexpectedly: {}",
                    fault.targets.join(" "),
                    fault.detail
                ));
            } else if fault.kind != KILLED
                && fault.f == FaultEdge::Start
                && fault.outcome == FaultOutcome::Installed
            {
                *self.faults.entry(kind(fault)).or_default() += 1;
            }
        }
    }

    /// # Errors
    /// If the disk of the harness is full.
    pub(crate) fn write(&self, dir: &Path) -> anyhow::Result<()> {
        Ok(fs::write(dir.join(FILE), serde_json::to_string_pretty(self)?)?)
    }

    /// # Errors
    /// If the test run did not complete.
    pub(crate) fn read(dir: &Path) -> anyhow::Result<Summary> {
        let path = dir.join(FILE);
        let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        Ok(serde_json::from_str(&text)?)
    }

    /// Adds another run.
    pub(crate) fn add(&mut self, other: Summary) {
        self.acknowledged += other.acknowledged;
        self.changes += other.changes;
        self.resent += other.resent;
        self.config_hash = other.config_hash;
        self.rejected += other.rejected;
        self.unknown += other.unknown;
        self.indeterminate += other.indeterminate;
        self.problems.extend(other.problems);
        for (kind, count) in other.faults {
            *self.faults.entry(kind).or_default() += count;
        }
    }

    /// Returns the number of power losses, regardless of their targets.
    pub(crate) fn power_cuts(&self) -> u64 {
        self.of(&["power", "power of all", "power of the leader"])
    }

    /// Returns how often the leader was killed, alone or together with the other nodes.
    pub(crate) fn leader_kills(&self) -> u64 {
        self.of(&["kill of the leader", "kill of all"])
    }

    fn of(&self, kinds: &[&str]) -> u64 {
        kinds.iter().filter_map(|kind| self.faults.get(*kind)).sum()
    }

    pub(crate) fn faults_text(&self) -> String {
        let all: Vec<String> = self.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
        all.join(", ")
    }
}

/// Returns the category in which a fault is counted, such as `kill of the leader`, `power of all` or
/// `partition`.
fn kind(fault: &Fault) -> String {
    let aimed = ["kill", "pause", "power"].contains(&fault.kind.as_str());
    match fault.detail.as_str() {
        detail if aimed && detail.starts_with("all") => format!("{} of all", fault.kind),
        "the leader" if aimed => format!("{} of the leader", fault.kind),
        _ => fault.kind.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(kind: &str, detail: &str, outcome: FaultOutcome) -> Fault {
        let targets = vec!["n1".to_owned()];
        Fault { t: 1, id: 1, f: FaultEdge::Start, kind: kind.into(), detail: detail.into(), targets, outcome }
    }

    #[test]
    fn summary_counts_injected_faults_and_reports_unexpected_exits() {
        let mut summary = Summary::default();
        summary.count(&[
            fault("kill", "the leader", FaultOutcome::Installed),
            fault("kill", "one", FaultOutcome::Installed),
            fault("power", "all, at the end", FaultOutcome::Installed),
            fault("disk-slow", "the leader: 60 KiB/s", FaultOutcome::Indeterminate),
            fault("unexpected_end", "signal: 6", FaultOutcome::Installed),
        ]);
        assert_eq!(summary.faults_text(), "kill 1, kill of the leader 1, power of all 1");
        assert_eq!((summary.indeterminate, summary.problems.len()), (1, 1));
    }
}
