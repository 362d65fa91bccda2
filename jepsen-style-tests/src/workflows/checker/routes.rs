//! Rules S8 and S9: children execute only where their labels and pins allow, and each shard succeeds once.

use std::collections::BTreeSet;

use super::{ended_as, successful_children};
use crate::checker::Finding;
use crate::workflows::evidence::{Case, Event, Observation};
use crate::workflows::plan::{Plan, labels_of};

pub(super) fn labels(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Routes { shards, labels, .. } = &case.plan else { return };
    for start in observed.iter().filter(|one| one.event == Event::Began) {
        finding.checked(1);
        let offered = labels_of(&start.tasktracker);
        if !labels.iter().all(|(name, value)| offered.contains(&(name.as_str(), value.as_str()))) {
            let (job, tasktracker) = (&start.job, &start.tasktracker);
            finding
                .violation(format!("{}: job {job} requires {labels:?} but ran on {tasktracker}", case.task));
        }
    }
    if shards.is_none() {
        finding.count("broadcasts", 1);
        let pins: BTreeSet<(u32, &str)> =
            observed.iter().map(|one| (one.index, one.tasktracker.as_str())).collect();
        let indexes: BTreeSet<u32> = pins.iter().map(|pin| pin.0).collect();
        let tasktrackers: BTreeSet<&str> = pins.iter().map(|pin| pin.1).collect();
        if indexes.len() != pins.len() || tasktrackers.len() != pins.len() {
            finding
                .violation(format!("{}: children and TaskTrackers are not one to one: {pins:?}", case.task));
        }
    }
}

/// A broadcast is exempt, because it fails if its TaskTrackers are offline.
pub(super) fn shards(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Routes { shards: Some(total), .. } = case.plan else { return };
    finding.checked(1);
    // Executions are at least once, so only the cluster's own count shows how many results it accepted.
    for run in &case.runs {
        if !ended_as(run, "SUCCEEDED") || run.steps.iter().any(|step| step.succeeded != total) {
            finding.violation(format!("{}: the run of {total} shards ended as {run:?}", case.task));
        }
    }
    let succeeded = successful_children(observed);
    if succeeded != total as usize || observed.iter().any(|one| one.index >= total) {
        finding.violation(format!("{}: {succeeded} children succeeded for {total} shards", case.task));
    }
}
