//! Rules S6 and S7: no descendant is dispatched while its root is suspended or after it is cancelled, and a tree
//! that is resumed does all of its work.

use super::{ended_as, successful_children};
use crate::checker::{Finding, Id};
use crate::workflows::evidence::{Case, EXPIRED, Event, Observation};
use crate::workflows::plan::{Action, LEAVES, Plan};

pub(super) fn dispatches(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    for (position, stop) in case.operations.iter().enumerate() {
        let resume = case.operations[position..].iter().find(|later| later.action == Action::Resume);
        let (until, label) = match stop.action {
            // The suspension may have ended at any earlier position.
            Action::Suspend if resume.is_some_and(|one| one.was_replayed) => continue,
            Action::Suspend if stop.took_effect => (resume.map_or(u64::MAX, |one| one.log_index), "suspends"),
            Action::Cancel if stop.took_effect => (u64::MAX, "cancels"),
            Action::Suspend | Action::Cancel | Action::Resume => continue,
        };
        finding.checked(1);
        finding.count(label, 1);
        for start in observed.iter().filter(|one| one.event == Event::Began) {
            // A response does not give its command's position within the entry, so both bounds are exclusive.
            let execution = Id(start.execution);
            if stop.log_index < execution.index() && execution.index() < until {
                finding.violation(format!(
                    "{}: job {} was dispatched at {execution}, after {:?} at {}",
                    case.task, start.job, stop.action, stop.log_index
                ));
            }
        }
    }
}

pub(super) fn outcome(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Tree { branches, .. } = case.plan else { return };
    // Each branch has its leaves and a join, and the root has a cleanup step.
    let total = (branches * (LEAVES + 1) + 1) as usize;
    let succeeded = successful_children(observed);
    let was_cancelled = case.operations.iter().any(|one| one.action == Action::Cancel && one.took_effect);
    for run in &case.runs {
        finding.checked(1);
        // A cancelled tree still succeeds if its last child was executing and succeeds.
        let is_complete = ended_as(run, "SUCCEEDED") && succeeded == total;
        let is_cancelled = was_cancelled && (run.state == "CANCELLED" || run.state == EXPIRED);
        if !is_complete && !is_cancelled {
            finding.violation(format!(
                "{}: run {} is {}, and {succeeded} of {total} children succeeded",
                case.task, run.id, run.state
            ));
        }
    }
}
