//! Rule F3: a final answer to a result is in the log. A TaskTracker drops a result once it is ACCEPTED or STALE, so the
//! log must have a completion of that execution with the same reply. Rule A2 checks that reply against the model, so a
//! result that is stale in the log is truly stale. Only the balancer records answers.

use std::collections::BTreeSet;

use super::analysis::Analysis;
use super::finding::Finding;
use super::reply::CompleteResult;
use super::values::Id;
use crate::history::format::{AnswerOutcome, BALANCER};

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let evidence = analysis.evidence;
    let logged = analysis.trace.completions.iter().map(|completed| match completed.result {
        CompleteResult::Accepted => (completed.execution, AnswerOutcome::Accepted),
        CompleteResult::Stale => (completed.execution, AnswerOutcome::Stale),
    });
    let logged: BTreeSet<_> = logged.collect();
    let is_log_complete = analysis.log.gaps().is_empty() && analysis.trace.unknown_replies == 0;
    for answer in &evidence.answers {
        let (execution, outcome) = (Id(answer.execution), answer.outcome);
        finding.checked(1);
        finding.count("stale", usize::from(outcome == AnswerOutcome::Stale));
        if !logged.contains(&(execution, outcome)) {
            let text = format!(
                "{} answered {outcome:?} to the result of {execution} from {} at {}, but the log has no such completion",
                answer.node,
                answer.tracker,
                analysis.when(answer.t)
            );
            if is_log_complete { finding.violation(text) } else { finding.doubt(text) }
        }
    }
    if evidence.answers.is_empty() && evidence.info.nemeses.iter().any(|nemesis| nemesis == BALANCER) {
        finding.doubt("the balancer recorded no answer to a result");
    }
    finding
}
