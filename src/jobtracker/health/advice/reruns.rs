//! Advice that starts work: retries, triggers and backfills. Each is given only if the planner accepts the command and
//! warns of no repeat. With `--if-safe`, the command asks the planner again when it is run.

use raftsman_domain::{Action as Reported, JobId, Millis, RunId, StepName, Timestamp, WarningCode};
use raftsman_state_machine::planner::{BackfillSource, Plan, PlanEffect};
use raftsman_state_machine::rules::failures::FailureState;
use raftsman_state_machine::schema::command::{JobOperation, JobRef, RequestKey, Retry, RetryTarget};
use raftsman_state_machine::schema::reply::OperationReply;
use raftsman_state_machine::schema::row::{FinalState, HistoryRow, JobRow, SkipReason};
use raftsman_state_machine::schema::workflow::{PendingEdit, StepChoices};
use raftsman_state_machine::views::same_work::SameWork;
use raftsman_state_machine::{BaseError, Command, ReadRows, Reply, RunState};

use super::{Action, Advice};
use crate::health::Health;

#[expect(clippy::missing_errors_doc, reason = "every method fails only if the disk cannot be read")]
impl Health<'_> {
    /// Returns `None` if a trigger would be rejected or could repeat work.
    pub fn advice_to_trigger(&self, job: JobId, introduction: &str) -> Result<Option<Advice>, BaseError> {
        let operation = JobOperation {
            request: RequestKey::None,
            job: JobRef::Id(job),
            expected_revision: 0,
            reason: String::new(),
        };
        let is_safe = self.plan(Command::trigger(operation))?.is_some_and(|plan| plan.warnings.is_empty());
        Ok(is_safe.then(|| guarded(Advice::new(introduction, Action::Trigger(job)))))
    }

    pub(super) fn finished_run_advice(&self, run: RunId) -> Result<Advice, BaseError> {
        let (Some(job), Some(view)) = (self.rows.job(run.job)?, self.rows.run(run)?) else {
            if self.rows.run_summary(run.job)?.is_some_and(|it| it.failing_run(run.job) == Some(run)) {
                let introduction =
                    "the run is no longer retained; wait for the next success, or dismiss it with";
                return Ok(Advice::new(introduction, Action::Dismiss(run)));
            }
            return Ok(Advice::new(
                "the run is no longer retained; list the others with",
                Action::Runs(run.job),
            ));
        };
        if let Some(parent) = &job.spec.extension.parent {
            return self.finished_run_advice(parent.root);
        }
        let RunState::Ended(row) = &view.state else {
            return Ok(Advice::new("wait for the workflow to end; see", Action::Explain(run)));
        };
        let edit = self.rows.open_edit(run.job)?.filter(|(edited, _)| *edited == run);
        if edit.is_none()
            && let Some(advice) = self.advice_against_a_retry((run, row), &job)?
        {
            return Ok(advice);
        }
        match row.final_state {
            _ if self.rows.is_skipped_by_restore(run.job, row)? => Ok(check_outcome(run, Vec::new())),
            _ if row.extension.outcome_unknown => self.unknown_outcome_advice(run),
            FinalState::Skipped { last, count: 2.., .. } if !job.spec.extension.fixed_delay => {
                self.backfill_advice((run.job, &job), (row.planned(), last))
            }
            _ => match edit {
                Some((_, edit)) => self.edit_advice(run, &edit),
                None => self.retry_advice((run, row), &job),
            },
        }
    }

    /// Returns the choice about edited steps that repeats no success. The problem's description names the other one.
    fn edit_advice(&self, run: RunId, edit: &PendingEdit) -> Result<Advice, BaseError> {
        let choices = StepChoices { rerun: Vec::new(), skip: edit.doubtful_steps.clone() };
        let steps = Vec::from_iter(choices.skip.iter().map(ToString::to_string));
        Ok(match self.plan_retry(run, choices)? {
            Some(plan) if plan.warnings.is_empty() && steps.is_empty() => guarded(Advice::new(
                "keep what has succeeded, and run the rest with",
                Action::Retry { run, rerun: Vec::new() },
            )),
            Some(plan) if plan.warnings.is_empty() => guarded(Advice::new(
                "check these steps, and replace --skip with --rerun for each whose work is not done, in",
                Action::CheckOutcome { run, steps },
            )),
            Some(Plan { warnings, .. }) if steps.is_empty() => Advice::new(
                "a retry may repeat work or use outdated checkpoints; dismiss the run, or review the plan with",
                Action::Review { run, rerun: Vec::new(), warnings },
            ),
            Some(_) | None => Advice::new(self.introduce_dismissal(run, edit)?, Action::Dismiss(run)),
        })
    }

    /// Names the command that runs the edit. It is not the advised action, because it repeats work.
    fn introduce_dismissal(&self, run: RunId, edit: &PendingEdit) -> Result<String, BaseError> {
        let (rerun, dismissal) = (edit.ignored_steps.clone(), "or leave the run as it is with");
        let choices = StepChoices { rerun: rerun.clone(), skip: Vec::new() };
        Ok(if !rerun.is_empty() && self.plan_retry(run, choices)?.is_some() {
            let command = Action::Retry { run, rerun }.command("");
            format!("run the edited steps and repeat all later ones with `{command}`, {dismissal}")
        } else {
            let command = Action::Review { run, rerun, warnings: Vec::new() }.command("");
            format!("see what a retry needs with `{command}`, {dismissal}")
        })
    }

    /// Returns advice if the run's work is done, is in other hands, or is no longer wanted.
    fn advice_against_a_retry(
        &self,
        (run, row): (RunId, &HistoryRow),
        job: &JobRow,
    ) -> Result<Option<Advice>, BaseError> {
        let is_skipped = matches!(row.final_state, FinalState::Skipped { .. });
        let (introduction, action) = if let Some(number) = row.extension.retried_by {
            ("it was retried; see", Action::Explain(RunId { number, ..run }))
        } else if row.extension.dismissed && self.rows.is_repaired(run)? {
            ("a backfill or another run has done its work; see", Action::Logs(run))
        } else if row.extension.dismissed {
            ("it was dismissed; see why with", Action::Logs(run))
        } else if matches!(row.final_state, FinalState::Skipped { reason: SkipReason::Superseded, .. }) {
            ("see what changed with", Action::History(run.job))
        } else if !is_skipped && self.rows.failure_state(run)? == FailureState::Closed {
            (
                "it needs no retry, because it was stopped on purpose or a later run has taken over; see",
                Action::Logs(run),
            )
        } else if self.rows.late_result(run, row)? == Some(Reported::ExecuteSuccess) {
            ("the work succeeded, so dismiss the run with", Action::Dismiss(run))
        } else if let Some(newer) =
            self.rows.newer_job(run.job, &job.spec)?.filter(|_| !row.extension.outcome_unknown)
        {
            (
                "a newer job has its task id; dismiss the run if that job does its work, which is shown by",
                Action::ExplainJob(newer),
            )
        } else {
            return Ok(None);
        };
        Ok(Some(Advice::new(introduction, action)))
    }

    fn retry_advice(&self, (run, row): (RunId, &HistoryRow), job: &JobRow) -> Result<Advice, BaseError> {
        // A plain retry would find the stored timeout. The steps of a workflow wait again by themselves.
        let store = row.extension.store.filter(|_| row.extension.workflow.is_none());
        let expired =
            store.map(|id| self.rows.expired_wait(id, row.final_state, self.now)).transpose()?.flatten();
        let Ok(rerun) = expired.iter().map(StepName::new).collect::<Result<Vec<_>, _>>() else {
            let introduction = "only a retry from the start waits for the signal again; add --from-start to";
            return Ok(Advice::new(
                introduction,
                Action::Review { run, rerun: Vec::new(), warnings: Vec::new() },
            ));
        };
        Ok(match self.plan_retry(run, StepChoices { rerun: rerun.clone(), skip: Vec::new() })? {
            Some(plan) if plan.warnings.is_empty() => {
                let introduction = match row.final_state {
                    FinalState::Skipped { .. } => "if it is still needed, run it now with",
                    _ if rerun.is_empty() => "fix the cause, and retry it with",
                    _ => "let it wait for the signal again with",
                };
                let log =
                    row.extension.workflow.map(|_| format!("read `raftsman job logs {run} --children`, "));
                guarded(Advice::new(log.unwrap_or_default() + introduction, Action::Retry { run, rerun }))
            }
            _ if self.is_covered((run, row), job)? => covered(run.job),
            Some(Plan { warnings, .. }) if warnings[0].code == WarningCode::RepeatsTrigger => Advice::new(
                format!(
                    "{}; retry this run only if it does other work, and otherwise settle it with",
                    warnings[0].message
                ),
                Action::CheckOutcome { run, steps: Vec::new() },
            ),
            Some(Plan { warnings, .. }) => Advice::new(
                "a retry may repeat work or use outdated checkpoints; dismiss the run, or review the plan with",
                Action::Review { run, rerun, warnings },
            ),
            None => Advice::new(
                "a plain retry would be rejected; see the reason and the choices with",
                Action::Review { run, rerun, warnings: Vec::new() },
            ),
        })
    }

    /// Whether another run or a backfill is doing the run's work, or has done it.
    fn is_covered(&self, (run, row): (RunId, &HistoryRow), job: &JobRow) -> Result<bool, BaseError> {
        if !job.spec.is_periodic() {
            return Ok(!self.rows.active_runs_of(run.job, 1)?.is_empty());
        }
        let found = self.rows.same_work((run, row), &job.spec, Some(row.planned()))?;
        Ok(matches!(found, Some(SameWork::Succeeded | SameWork::InProgress)))
    }

    fn backfill_advice(
        &self,
        (id, job): (JobId, &JobRow),
        (first, last): (Timestamp, Timestamp),
    ) -> Result<Advice, BaseError> {
        if job.schedule_since > first {
            let introduction = "a backfill would use the job's newer schedule; see what changed with";
            return Ok(Advice::new(introduction, Action::History(id)));
        }
        let range = first..last + Millis::new(1);
        let doubtful = Advice::new("a backfill may repeat other runs, which are listed by", Action::Runs(id));
        let Some(times) = self.rows.covered_times((id, &job.spec), &range)? else { return Ok(doubtful) };
        // The other times of the range cannot add a warning, so the schedule need not be evaluated.
        let sample =
            Vec::from_iter([first, last].iter().chain(&times.in_doubt).chain(&times.partly_done).copied());
        let planned = BackfillSource { job, covered: &times, unsettled: None }.plan(&sample, true);
        Ok(if planned.times.is_empty() {
            covered(id)
        } else if planned.plan.warnings.is_empty() {
            Advice::new("if they are still needed, run the skipped times with", Action::Backfill(id, range))
        } else {
            doubtful
        })
    }

    fn unknown_outcome_advice(&self, run: RunId) -> Result<Advice, BaseError> {
        let retry = self.plan_retry(run, StepChoices::default())?;
        let warns_of = |code| retry.iter().flat_map(|plan| &plan.warnings).any(|it| it.code == code);
        if warns_of(WarningCode::StillExecuting) {
            return Ok(Advice::new(
                "a worker is still executing the work, so wait for its result; see",
                Action::Logs(run),
            ));
        }
        let has_succeeded = warns_of(WarningCode::RepeatsSuccess);
        let steps = self.skippable_steps(run, retry)?;
        if has_succeeded && !steps.is_empty() {
            let introduction = "the lost step has succeeded since, so continue without it with";
            return Ok(guarded(Advice::new(introduction, Action::CheckOutcome { run, steps })));
        }
        Ok(guarded(check_outcome(run, steps)))
    }

    /// Returns the steps with an unknown outcome, provided that a retry which skips them is safe.
    fn skippable_steps(&self, run: RunId, retry: Option<Plan>) -> Result<Vec<String>, BaseError> {
        let has_no_other_risk = |plan: &Plan| {
            // A step whose lost execution has succeeded since is a repeat.
            let codes = [WarningCode::RepeatsUnknownOutcome, WarningCode::RepeatsSuccess];
            plan.warnings.len() == 1 && codes.contains(&plan.warnings[0].code)
        };
        let mut in_doubt = retry.filter(has_no_other_risk).unwrap_or_default().items;
        in_doubt.retain(|(effect, _)| matches!(effect, PlanEffect::MayRepeat | PlanEffect::Repeat));
        // A retry can only skip a whole top-level step, which would drop the other work in it.
        if in_doubt.iter().any(|(_, work)| work.step.is_empty() || work.step.contains('/') || work.count != 1)
        {
            return Ok(Vec::new());
        }
        let steps = Vec::from_iter(in_doubt.into_iter().map(|(_, work)| work.step));
        let skip = steps.iter().filter_map(|name| StepName::new(name).ok()).collect();
        let plan = self.plan_retry(run, StepChoices { rerun: Vec::new(), skip })?;
        Ok(if plan.is_some_and(|plan| plan.warnings.is_empty()) { steps } else { Vec::new() })
    }

    fn plan_retry(&self, run: RunId, steps: StepChoices) -> Result<Option<Plan>, BaseError> {
        let (target, from) = (RetryTarget::Run(run), steps.into());
        self.plan(Command::Retry(Retry { request: RequestKey::None, target, reason: String::new(), from }))
    }

    /// Returns `None` if the command would start no run.
    fn plan(&self, command: Command) -> Result<Option<Plan>, BaseError> {
        let (envelope, mut trial) = (command.into(), None);
        (self.indexes)(&mut |tables| trial = Some(tables.plan(&envelope, self.now)));
        Ok(trial.transpose()?.and_then(|mut trial| match trial.reply {
            Reply::Retried(_) | Reply::Operation(OperationReply::Triggered(_)) => trial.plans.pop(),
            _ => None,
        }))
    }
}

/// Makes the advised command check again that it is safe.
fn guarded(advice: Advice) -> Advice {
    Advice { guard: " --if-safe", ..advice }
}

fn covered(job: JobId) -> Advice {
    Advice::new("another run or a backfill has taken over its work; see", Action::Runs(job))
}

/// The command is for the case that the work was done, so it repeats nothing.
fn check_outcome(run: RunId, steps: Vec<String>) -> Advice {
    let introduction = if steps.is_empty() {
        "check whether the work was done or still runs on its worker; retry the run only if neither, and otherwise settle it with"
    } else {
        "check whether the work was done or still runs on its worker, and keep --skip for each step that did it in"
    };
    Advice::new(introduction, Action::CheckOutcome { run, steps })
}
