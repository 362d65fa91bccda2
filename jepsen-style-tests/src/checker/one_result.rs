//! Rule B3: a run finishes with exactly one completion, from its current execution. Any other completion is
//! stale: it is acknowledged but changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::command::Action;
use super::reply::CompleteResult;
use super::trace::End;
use super::{Analysis, Finding};

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let trace = &analysis.trace;
    let mut accepted = BTreeSet::new();
    let mut final_by = BTreeMap::new();
    for completed in &trace.completions {
        finding.checked(1);
        let (execution, index) = (completed.execution, completed.index);
        let run = trace.by_id.get(&execution).map(|i| trace.executions[*i].run);
        match completed.result {
            CompleteResult::Stale => {
                finding.count("stale completions", 1);
                let current = trace.by_id.get(&execution).and_then(|i| trace.executions[*i].ended);
                if run.is_some() && current.is_none_or(|(ended, _)| ended > index) {
                    finding.violation(format!(
                        "index {index}: the completion of {execution} was treated as stale, although it \
                         held the run"
                    ));
                }
            }
            CompleteResult::Accepted if completed.ended_it => {
                finding.count("accepted completions", 1);
                accepted.insert((execution, completed.action));
                let last = matches!(completed.action, Action::Success | Action::Failed);
                if let (true, Some(run)) = (last, run)
                    && let Some(other) = final_by.insert(run, execution)
                {
                    finding.violation(format!(
                        "index {index}: {run} was ended by {other} and again by {execution}"
                    ));
                }
            }
            CompleteResult::Accepted if accepted.contains(&(execution, completed.action)) => {
                finding.count("duplicate completions", 1);
            }
            CompleteResult::Accepted => finding.violation(format!(
                "index {index}: the completion of {execution} was accepted, although it did not hold \
                 the run {}",
                run.map(|run| run.to_string()).unwrap_or_default()
            )),
        }
    }
    check_no_dispatch_after_result(analysis, &mut finding);
    if trace.unknown_replies > 0 {
        finding.doubt(format!("{} replies are unknown", trace.unknown_replies));
    }
    finding
}

/// Checks that no run is dispatched after its final result.
fn check_no_dispatch_after_result(analysis: &Analysis<'_>, finding: &mut Finding) {
    let mut ended = BTreeMap::new();
    for execution in &analysis.trace.executions {
        if let Some((index, other)) = ended.get(&execution.run)
            && execution.dispatched >= *index
        {
            finding.violation(format!(
                "{} was dispatched as {} at {}, after {other} had ended it at {index}",
                execution.run, execution.id, execution.dispatched
            ));
        }
        if let Some((index, End::Completed(Action::Success | Action::Failed))) = execution.ended {
            ended.insert(execution.run, (index, execution.id));
        }
    }
}
