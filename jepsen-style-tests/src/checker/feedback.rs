//! Rule B5: a client that requested feedback receives the final state of each run at least once, and that
//! state matches the log. No feedback is delivered for an unfinished run, and feedback is acknowledged only
//! after a handler has succeeded.

use std::collections::BTreeSet;

use super::analysis::Analysis;
use super::command::Command;
use super::finding::Finding;
use super::model::State;
use super::reply::FinalState;
use super::values::RunRef;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let mut handled: BTreeSet<RunRef> = BTreeSet::new();
    for feedback in &analysis.evidence.feedback {
        let Ok(run) = feedback.run.parse::<RunRef>() else {
            finding.violation(format!("invalid run id {}", feedback.run));
            continue;
        };
        let state = analysis.replay.model.jobs.get(&run.job).and_then(|job| job.runs.get(&run.number));
        let wanted = state.filter(|run| run.needs_feedback());
        let is_deleted = analysis.trace.jobs.get(&run.job).is_some_and(|job| job.deleted.is_some());
        match wanted.map(|run| run.state) {
            Some(State::Ended(final_state))
                if FinalState::from_name(&feedback.state) == Some(final_state) => {}
            Some(State::Ended(final_state)) => {
                finding.violation(format!(
                    "the feedback for {run} reported {}, but the run finished as {final_state:?}",
                    feedback.state
                ));
            }
            // The final states of the runs were deleted with the job.
            None if is_deleted => finding.count("received for a deleted job", 1),
            Some(_) | None if !analysis.replay.is_complete() => {
                finding.count("received for an unknown final state", 1)
            }
            Some(_) | None => finding.violation(format!("feedback for {run} was received, but none was due")),
        }
        let again = if feedback.ok { !handled.insert(run) } else { false };
        finding.count(if feedback.ok { "handled" } else { "handlers that failed" }, 1);
        finding.count("handled again under the same id", usize::from(again));
    }
    check_all_delivered(analysis, &mut finding, &handled);
    only_success_is_acknowledged(analysis, &mut finding, &handled);
    finding
}

fn check_all_delivered(analysis: &Analysis<'_>, finding: &mut Finding, handled: &BTreeSet<RunRef>) {
    for (job, it) in &analysis.replay.model.jobs {
        for (number, run) in it.runs.iter().filter(|(_, run)| run.needs_feedback()) {
            finding.checked(1);
            let run_ref = RunRef { job: *job, number: *number };
            if !handled.contains(&run_ref) {
                let text =
                    format!("{run_ref} finished as {:?}, but no client handled its feedback", run.state);
                if analysis.replay.is_complete() { finding.violation(text) } else { finding.doubt(text) }
            }
        }
    }
}

fn only_success_is_acknowledged(analysis: &Analysis<'_>, finding: &mut Finding, handled: &BTreeSet<RunRef>) {
    for (_, logged) in analysis.log.commands() {
        let Command::FeedbackHeard { runs, .. } = &logged.command else { continue };
        for run in runs.iter().filter(|run| !handled.contains(*run)) {
            finding
                .violation(format!("the feedback for {run} was acknowledged, but no handler had succeeded"));
        }
    }
}
