//! Models failure handlers: the job that the end of a failed run creates, and its cancel by a later success.

use std::sync::Arc;

use raftsman_domain::{Backoff, JobId, JobSpec, Millis, RetryPolicy, RunFailure, RunFailureCause, RunId};

use super::{Model, State};
use crate::schema::row::{FinalState, SkipReason, StopReason};

#[derive(Clone, Debug, Default)]
pub(super) struct HandlerState {
    /// How the last execution that started has ended.
    pub(super) last_cause: Option<RunFailureCause>,
    /// Whether that execution's result would have ended the run in any case.
    pub(super) was_last_attempt: bool,
    /// The handlers of the run and of the runs that it retries.
    pub(super) handlers: Vec<JobId>,
}

impl Model {
    pub(super) fn handle_end(&mut self, id: RunId, final_state: FinalState) {
        let Some(run) = self.run(id).cloned() else { return };
        let cause = match (final_state, run.stop) {
            (FinalState::Succeeded, _) => {
                return run.failure.handlers.iter().for_each(|handler| self.cancel_handler(*handler));
            }
            (FinalState::Skipped { reason: SkipReason::DeadlinePassed, .. }, _) => {
                RunFailureCause::StartDeadline
            }
            (FinalState::Skipped { .. } | FinalState::Cancelled, _) | (_, Some(StopReason::Cancel)) => return,
            (_, Some(StopReason::Terminate)) => RunFailureCause::Terminated,
            (_, None) if run.superseded && !run.failure.was_last_attempt => return,
            (_, None) => run.failure.last_cause.expect("a failed run has had an execution"),
        };
        let Some(kind) = run.spec.extension.failure_handler.clone() else { return };
        let task_id = format!("{}~failed-{}-{}", run.spec.task_id, id.job, id.number);
        let mut handler = JobSpec::new(run.spec.node_group.clone(), task_id.parse().unwrap(), kind);
        (handler.priority, handler.params) = (run.spec.priority, run.spec.params.clone());
        handler.params.extend(run.overrides.iter().flat_map(|overrides| overrides.params.clone()));
        let (initial, max) = (Millis::from_secs(1), Millis::from_secs(600));
        handler.retry = RetryPolicy {
            retries_max: 20,
            backoff: Backoff::Exponential { initial, max, jitter_percent: 20 },
        };
        handler.extension.failure = Some(Box::new(RunFailure {
            run: id,
            task_id: run.spec.task_id.clone(),
            kind: run.spec.kind.clone(),
            planned: run.retry.planned.unwrap_or(run.due),
            cause,
            error: String::new(),
            outcome_unknown: false,
        }));
        let key = (handler.node_group.clone(), handler.task_id.clone());
        self.submit(&Arc::new(handler));
        let created = self.keys[&key];
        self.run_mut(id).expect("the run was found above").failure.handlers.push(created);
        self.coverage(match cause {
            RunFailureCause::Failed => "handler of a permanent failure",
            RunFailureCause::RetriesExhausted => "handler of exhausted retries",
            RunFailureCause::WorkerLost => "handler of a lost worker",
            RunFailureCause::TimedOut => "handler of a timeout",
            RunFailureCause::Terminated => "handler of a termination",
            RunFailureCause::StartDeadline => "handler of a missed deadline",
            RunFailureCause::StepFailed => unreachable!("the model has no workflows"),
        });
    }

    fn cancel_handler(&mut self, id: JobId) {
        let Some(job) = self.jobs.get(&id).filter(|job| job.spec.extension.failure.is_some()) else { return };
        for number in job.active_run_numbers() {
            let run = RunId { job: id, number };
            if self.run(run).is_some_and(|run| !matches!(run.state, State::Executing(..))) {
                // The line in the job log consumes an id.
                self.next_id();
                self.end(run, FinalState::Cancelled);
                self.coverage("handler cancelled");
            }
        }
    }
}
