//! `WorkflowService.Explain`: the summary of a run, and the causes of its state in the order of their importance.

use raftsman_domain::{FieldError, RunId, Timestamp};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::health::{Condition, Problem};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::row::{
    ActiveRun, ActiveState, FinalState, HistoryRow, LoggedOperation, SkipReason,
};
use raftsman_state_machine::schema::workflow::StepState;
use raftsman_state_machine::{BaseError, JobView, ReadRows, RunState, RunView};
use tonic::Status;

use super::explain_changes::expiry_cause;
use super::explainer::{Explainer, cause, fixed_delay_cause, pin_of, related_to, with_advice, with_detail};
use super::step_causes::StepsContext;
use super::subject::{Subject, Target, step_position};
use crate::common::handler_support::invalid_argument;

pub(super) async fn explain(
    tracker: &JobTracker,
    request: pb::ExplainRequest,
) -> Result<pb::ExplainResponse, Status> {
    let named = match request.target {
        Some(pb::explain_request::Target::RunId(run)) => (Some(run), None, None),
        Some(pb::explain_request::Target::JobId(job)) => (None, Some(job), None),
        Some(pb::explain_request::Target::Task(task)) => (None, None, Some(task)),
        None => (None, None, None),
    };
    let (target, step) = (Target::parse(named, Target::Newest)?, request.step);
    let build = |explainer: &Explainer<'_>, subject: &Subject| explainer.explain(subject, &step);
    let (response, read) = target.read(tracker, pb::Consistency::Linearizable.into(), build).await?;
    Ok(pb::ExplainResponse { read, ..response.map_err(|error| invalid_argument(vec![error]))? })
}

impl Explainer<'_> {
    /// Explains the subject or, unless `step` is empty, one of its steps.
    pub(super) fn explain(
        &self,
        subject: &Subject,
        step: &str,
    ) -> Result<Result<pb::ExplainResponse, FieldError>, BaseError> {
        let (job, run) = (&subject.job, subject.run.as_ref());
        let context = self.steps_context(subject)?;
        let (mut summary, mut causes) = (summary(job, run), self.own_causes(job, run)?);
        if step.is_empty() {
            if let Some(context) = &context {
                causes.extend(self.causes_of_all_steps(context, run)?);
            }
            if let Some(run) = run {
                causes.extend(self.checkpoint_causes(run)?);
                causes.extend(self.late_start(job, run)?);
            }
            if run.is_none_or(|run| matches!(run.state, RunState::Ended(_))) {
                causes.extend(self.gated_earlier_run(job, run)?);
                causes.extend(self.schedule_cause(job)?);
            }
            causes.extend(fixed_delay_cause(job));
            if run.is_none() {
                causes.extend(expiry_cause(job));
            }
        } else {
            let position =
                match step_position(context.as_ref().map(|context| &*context.steps.definition), step) {
                    Ok(position) => position,
                    Err(error) => return Ok(Err(error)),
                };
            if let Some(context) = &context {
                let row = context.steps.progress.as_ref().map(|(_, workflow)| &workflow.steps[position]);
                let state = row.map_or(StepState::Pending, |row| row.state);
                // The state of the run matters only to a step that has not ended.
                causes.retain(|_| !state.has_ended());
                causes.extend(self.step_causes(context, position)?);
                causes.extend(self.decision_cause(&context.steps, position)?);
                summary = format!("step {step} {}", step_phrase(state));
            }
        }
        let run_id = run.map(|run| run.id.to_string()).unwrap_or_default();
        let assessment = self.health.assess(job.id, &job.row, job.periodic.as_deref())?;
        if let Some(run) = run.filter(|_| causes.iter().any(is_unsuccessful_step)) {
            let has_failed_step =
                |problem: &Problem| problem.condition == Condition::StepFailed && problem.run == Some(run.id);
            let advice = match assessment.problems.iter().find(|problem| has_failed_step(problem)) {
                Some(problem) => self.health.advice(problem),
                None => self.health.advice_for_failure(run.id),
            };
            for cause in causes.iter_mut().filter(|cause| is_unsuccessful_step(cause)) {
                *cause = with_advice(std::mem::take(cause), Some(&advice));
            }
        }
        let problems = self.health.problems_to_wire(&assessment);
        Ok(Ok(pb::ExplainResponse {
            job_id: job.id.to_string(),
            run_id,
            summary,
            causes,
            read: None,
            problems,
        }))
    }

    /// Returns what holds back an earlier run of a gated job, because that is why its later occurrences are skipped.
    fn gated_earlier_run(
        &self,
        job: &JobView,
        run: Option<&RunView>,
    ) -> Result<Option<pb::Cause>, BaseError> {
        let Some(run) = run.filter(|_| job.row.spec.extension.gate.is_some()) else { return Ok(None) };
        let Some(earlier) = self.earlier_active_run(run.id)? else { return Ok(None) };
        let Some(active) = self.rows.active_run(earlier)? else { return Ok(None) };
        let cause = self.wait_cause(job, (earlier, &active))?;
        Ok(cause
            .map(|cause| pb::Cause { description: format!("run {earlier}: {}", cause.description), ..cause }))
    }

    /// Steps that someone can act on come before those that only follow from them.
    fn causes_of_all_steps(
        &self,
        context: &StepsContext,
        run: Option<&RunView>,
    ) -> Result<Vec<pb::Cause>, BaseError> {
        let mut causes = Vec::new();
        // After a retry has taken over the steps, their state no longer describes this run.
        if context.steps.progress.as_ref().map(|(_, row)| row.run) == run.map(|run| run.id) {
            for position in 0..context.steps.definition.steps.len() {
                causes.extend(self.step_causes(context, position)?);
                causes.extend(self.decision_cause(&context.steps, position)?);
            }
        }
        causes.sort_by_key(|cause| {
            (cause.code != "step_failed", cause.remedy.is_empty() && !is_unsuccessful_step(cause))
        });
        Ok(causes)
    }

    fn own_causes(&self, job: &JobView, run: Option<&RunView>) -> Result<Vec<pb::Cause>, BaseError> {
        let Some(run) = run else { return Ok(Vec::new()) };
        let cause = match &run.state {
            RunState::Active(active) if active.stop.is_some() => {
                let whom = if active.parent_state().is_some() { "its children" } else { "its execution" };
                Some(cause(
                    "stopping",
                    format!("it was cancelled or terminated, and waits for {whom} to stop"),
                    "",
                ))
            }
            RunState::Active(active) => self.wait_cause(job, (run.id, &**active))?,
            RunState::Ended(row) => self
                .end_cause(job, run.id, row)?
                .map(|cause| with_advice(cause, Some(&self.health.advice_for_failure(run.id)))),
        };
        let mut causes = Vec::from_iter(cause);
        if let RunState::Active(active) = &run.state {
            causes.extend(self.revision_cause(run.id, active)?);
            causes.extend(self.halt_cause(run.id, active)?);
        }
        causes.extend(self.correction_cause(run)?);
        Ok(causes)
    }

    fn end_cause(&self, job: &JobView, run: RunId, row: &HistoryRow) -> Result<Option<pb::Cause>, BaseError> {
        let root = job.row.spec.extension.parent.as_ref().map(|parent| parent.root);
        let retried = row.extension.retried_by.map(|number| RunId { number, ..run });
        let (code, description) = match row.final_state {
            _ if row.extension.outcome_unknown => {
                ("outcome_unknown", self.describe_unknown_outcome(run, row)?)
            }
            FinalState::Succeeded => return Ok(None),
            FinalState::Skipped { reason, last, count } => {
                return self.skip_cause(job, (run, row), (reason, last, count)).map(Some);
            }
            FinalState::Failed => ("failed", with_detail("it failed".to_owned(), &row.error)),
            FinalState::Dead => {
                ("dead", with_detail("it is dead and is not retried automatically".to_owned(), &row.error))
            }
            FinalState::Cancelled => {
                let (by, reason) = self.requester(job.id, LoggedOperation::Cancelled, "cancel")?;
                let detail = if reason.is_empty() && row.error != "cancelled" { &row.error } else { &reason };
                ("cancelled", with_detail(format!("it was cancelled{by}"), detail))
            }
        };
        Ok(Some(related_to(retried.or(root), cause(code, description, ""))))
    }

    fn skip_cause(
        &self,
        job: &JobView,
        (run, row): (RunId, &HistoryRow),
        (reason, last, count): (SkipReason, Timestamp, u64),
    ) -> Result<pb::Cause, BaseError> {
        let (id, spec) = (job.id, &job.row.spec);
        let (code, why) = match reason {
            SkipReason::PreviousStillActive => {
                ("skipped_overlap", "the previous run was still active".to_owned())
            }
            SkipReason::TooManyActive => {
                ("skipped_too_many_active", "the job had too many active runs".to_owned())
            }
            SkipReason::Misfired => {
                ("skipped_misfire", format!("it was more than {} overdue (misfire)", spec.misfire_after))
            }
            SkipReason::DeadlinePassed if row.error == ActiveRun::APPROVAL_EXPIRED => {
                ("skipped_start_deadline", row.error.clone())
            }
            SkipReason::DeadlinePassed => (
                "skipped_start_deadline",
                match pin_of(job) {
                    Some(pin) => format!("it could not start on TaskTracker {pin} before its start deadline"),
                    None => "it could not start before its start deadline".to_owned(),
                },
            ),
            SkipReason::Superseded => ("skipped_replaced", "a newer revision replaced the job".to_owned()),
            SkipReason::Suspended if self.rows.is_skipped_by_restore(id, row)? => (
                "skipped_restore",
                "the cluster was restored from a snapshot, and the old cluster may already have run the job"
                    .to_owned(),
            ),
            SkipReason::Suspended => ("skipped_suspended", "the job was suspended".to_owned()),
        };
        let what = match count {
            0 | 1 => format!("the scheduled time {} was", row.planned()),
            _ => format!("{count} scheduled times from {} to {last} were", row.planned()),
        };
        let is_blocked = matches!(reason, SkipReason::PreviousStillActive | SkipReason::TooManyActive);
        let earlier = if is_blocked { self.earlier_active_run(run)? } else { None };
        Ok(related_to(earlier, cause(code, format!("{what} skipped, because {why}"), "")))
    }
}

/// These causes share the advice for their run, which is planned once.
fn is_unsuccessful_step(cause: &pb::Cause) -> bool {
    matches!(cause.code.as_str(), "step_failed" | "step_cancelled")
}

fn summary(job: &JobView, run: Option<&RunView>) -> String {
    let Some(run) = run else { return format!("job {} has no run", job.id) };
    let state = match &run.state {
        RunState::Active(active) => active_phrase(active),
        RunState::Ended(row) => {
            let verb = match row.final_state {
                FinalState::Succeeded => "succeeded",
                FinalState::Failed => "failed",
                FinalState::Dead => "became dead",
                FinalState::Cancelled => "was cancelled",
                FinalState::Skipped { .. } => "was skipped",
            };
            format!("{verb} at {}", row.ended)
        }
    };
    format!("run {} {state}", run.id)
}

fn active_phrase(active: &ActiveRun) -> String {
    match &active.state {
        ActiveState::Waiting { .. } => match active.parked() {
            Some(wait) => format!("has been parked since {}", wait.since),
            None => "is waiting".to_owned(),
        },
        ActiveState::Ready { since } => format!("has been ready to start since {since}"),
        ActiveState::Suspended { .. } => "is suspended".to_owned(),
        ActiveState::Executing { tracker, since, .. } if active.is_out_of_contact() => format!(
            "started on {tracker} at {since}, which is out of contact; it is at most once, so the cluster waits for its result \
             for up to scheduler.out_of_contact_max"
        ),
        ActiveState::Executing { tracker, since, .. } => {
            format!("has been running on {tracker} since {since}")
        }
        ActiveState::Parent(state) => format!("has been running its steps since {}", state.since),
    }
}

fn step_phrase(state: StepState) -> &'static str {
    match state {
        StepState::Pending => "has not started",
        StepState::Running => "has started and has not ended",
        StepState::Succeeded => "succeeded",
        StepState::Failed => "failed",
        StepState::Blocked => "was blocked",
        StepState::NotNeeded => "was not needed",
        StepState::ConditionUnmet => "was skipped by a condition",
        StepState::FailureIgnored => "failed, but is optional",
        StepState::Skipped => "was skipped",
        StepState::Cancelled => "was cancelled",
    }
}
