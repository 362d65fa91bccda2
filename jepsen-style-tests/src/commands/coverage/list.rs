//! The fixed list of test runs in `seeds/coverage.txt`, and what it lacks.

use std::time::Duration;

use anyhow::Context as _;
use clap::{Parser as _, ValueEnum};

use crate::cluster::access::Setup;
use crate::cluster::language::Language;
use crate::generator::schedule::{PlannedFault, schedule};
use crate::nemesis::Nemesis;
use crate::workflows::plan::WorkflowWorkload;
use crate::workload::Workload;
use crate::{Command, Jst};

pub(super) const LIST: &str = include_str!("../../../seeds/coverage.txt");
/// The argument that stands for the path of the newest release.
pub(super) const RELEASED: &str = "RELEASED";

/// One test run of the list.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) name: String,
    /// The arguments of `jst`.
    pub(super) arguments: Vec<String>,
    pub(super) plan: RunPlan,
}

/// What the arguments of a test run ask for.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunPlan {
    pub(crate) setup: Setup,
    pub(crate) workloads: Vec<Workload>,
    pub(crate) workflow_workloads: Vec<WorkflowWorkload>,
    pub(crate) languages: Vec<Language>,
    pub(crate) nemeses: Vec<Nemesis>,
    pub(crate) explicit_faults: Vec<PlannedFault>,
    pub(crate) seed: u64,
    pub(crate) time: Duration,
}

/// # Errors
/// If an entry has no name or no seed, or its arguments are invalid.
pub(super) fn parse(list: &str) -> anyhow::Result<Vec<Entry>> {
    let joined = list.replace("\n ", " ");
    let lines = joined.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| parse_entry(line).with_context(|| format!("invalid entry {line:?}"))).collect()
}

fn parse_entry(line: &str) -> anyhow::Result<Entry> {
    let (name, arguments) = line.split_once(": ").context("it has no name")?;
    let arguments: Vec<String> = arguments.split_whitespace().map(str::to_owned).collect();
    anyhow::ensure!(arguments.iter().any(|argument| argument == "--seed"), "it has no seed");
    let plan = match Jst::try_parse_from(["jst".to_owned()].iter().chain(&arguments))?.command {
        Command::Run(run) => run.plan(),
        Command::Workflows(workflows) => workflows.plan(),
        _ => anyhow::bail!("only `run` and `workflows` can be listed"),
    };
    Ok(Entry { name: name.to_owned(), arguments, plan })
}

/// Describes each workload, nemesis, language and setup that no entry uses, and each nemesis that an entry names but
/// does not schedule.
pub(super) fn gaps(entries: &[Entry]) -> Vec<String> {
    let mut gaps = [
        unused("workload", entries, |plan| plan.workloads.clone()),
        unused("workflow workload", entries, |plan| plan.workflow_workloads.clone()),
        unused("nemesis", entries, RunPlan::all_nemeses),
        unused("language", entries, |plan| plan.languages.clone()),
        unused("setup", entries, |plan| vec![plan.setup]),
    ]
    .concat();
    for Entry { name, plan, .. } in entries {
        // Faults take longer than they are held, so a late one may not get its turn.
        let early: Vec<Nemesis> = plan
            .faults()
            .iter()
            .filter(|fault| fault.at <= plan.time / 2)
            .map(|fault| fault.nemesis)
            .collect();
        for nemesis in plan.scheduled_nemeses().into_iter().filter(|nemesis| !early.contains(nemesis)) {
            gaps.push(format!("{name} schedules no fault of {} in its first half", nemesis.name()));
        }
    }
    gaps
}

fn unused<T: ValueEnum + PartialEq>(
    what: &str,
    entries: &[Entry],
    of: impl Fn(&RunPlan) -> Vec<T>,
) -> Vec<String> {
    let used: Vec<T> = entries.iter().flat_map(|entry| of(&entry.plan)).collect();
    let missing = T::value_variants().iter().filter(|one| !used.contains(one));
    let names = missing.filter_map(ValueEnum::to_possible_value);
    names.map(|value| format!("no run uses the {what} {}", value.get_name())).collect()
}

impl RunPlan {
    pub(super) fn all_nemeses(&self) -> Vec<Nemesis> {
        let mut all = self.nemeses.clone();
        all.extend(self.explicit_faults.iter().map(|fault| fault.nemesis));
        all.sort();
        all.dedup();
        all
    }

    /// Leaves out the nemeses that last for the whole test run.
    fn scheduled_nemeses(&self) -> Vec<Nemesis> {
        let mut nemeses = self.all_nemeses();
        let is_workflows = self.workloads.is_empty();
        nemeses
            .retain(|nemesis| nemesis.track().is_some() && !(is_workflows && *nemesis == Nemesis::Upgrade));
        nemeses
    }

    fn faults(&self) -> Vec<PlannedFault> {
        if !self.explicit_faults.is_empty() {
            return self.explicit_faults.clone();
        }
        // `jst run` keeps the order of its arguments, and `jst workflows` sorts them.
        let nemeses = if self.workloads.is_empty() { self.scheduled_nemeses() } else { self.nemeses.clone() };
        schedule(self.seed, &nemeses, self.time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::coverage::FAULTS_MIN;

    #[test]
    fn fixed_list_uses_every_workload_and_nemesis() {
        let entries = parse(LIST).unwrap();
        assert_eq!(gaps(&entries), Vec::<String>::new());
        let planned: usize = entries.iter().map(|entry| entry.plan.faults().len()).sum();
        assert!(planned >= FAULTS_MIN * 5 / 4, "{planned} faults leave no margin for a slow host");
    }

    #[test]
    fn list_without_an_entry_reports_what_it_lacks() {
        let mut entries = parse(LIST).unwrap();
        entries.retain(|entry| entry.name != "mixed" && entry.name != "overload");
        assert_eq!(gaps(&entries), ["no run uses the workload overload", "no run uses the nemesis members"]);
    }

    #[test]
    fn nemesis_without_a_scheduled_fault_is_reported() {
        let entries = parse("short: run --workload submit --nemesis kill --seed 1 --time 0").unwrap();
        assert!(gaps(&entries).contains(&"short schedules no fault of kill in its first half".to_owned()));
    }
}
