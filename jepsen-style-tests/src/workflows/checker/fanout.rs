//! Rule S5: the reducer sees each item of the successful producers exactly once, and no child ever receives an
//! item of another execution.

use super::ended_as;
use crate::checker::Finding;
use crate::workflows::evidence::{Case, Event, Observation, item_text};
use crate::workflows::plan::{MAPPER, PRODUCER, Plan};

pub(super) fn items(case: &Case, observed: &[&Observation], finding: &mut Finding) {
    let Plan::Fanout { producers, items, .. } = case.plan else { return };
    finding.checked(1);
    finding.count("dead producers", observed.iter().filter(|one| one.event == Event::Dying).count());
    let mut report = |problem: String| finding.violation(format!("{}: {problem}", case.task));
    if !case.runs.iter().all(|run| ended_as(run, "SUCCEEDED")) {
        report(format!("the workflow did not succeed: {:?}", case.runs));
    }
    let mut was_reduced = false;
    for observation in observed {
        let Event::Read(inputs) = &observation.event else { continue };
        was_reduced = true;
        // A producer returns its execution id, so its result shows which execution the cluster accepted.
        let accepted = results_of(inputs, PRODUCER);
        let mut published: Vec<String> = Vec::new();
        for index in 0..producers {
            let success = observed.iter().find(|one| {
                (one.step.as_str(), one.index, &one.event) == (PRODUCER, index, &Event::Succeeded)
                    && accepted.contains(&one.execution.to_string())
            });
            match success {
                Some(success) => {
                    published.extend((0..items).map(|number| item_text(success.execution, number)))
                }
                None => report(format!("no successful execution of producer {index} is among {accepted:?}")),
            }
        }
        published.sort();
        let reduced = results_of(inputs, MAPPER);
        if reduced != published {
            let (read, expected) = (reduced.len(), published.len());
            report(format!("the {read} inputs of the reducer differ from the {expected} published items"));
        }
        for mapper in observed {
            if let Event::Received(item) = &mapper.event
                && published.binary_search(item).is_err()
            {
                report(format!("job {} received the unpublished item {item}", mapper.job));
            }
        }
    }
    if !was_reduced {
        report("the reducer never read its inputs".into());
    }
}

/// Returns the sorted results of one step.
fn results_of(inputs: &[(String, String)], step: &str) -> Vec<String> {
    let mut results: Vec<String> =
        inputs.iter().filter(|(name, _)| name == step).map(|(_, result)| result.clone()).collect();
    results.sort();
    results
}
