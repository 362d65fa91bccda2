//! Retries a finished run manually. The retry is a new run of the same job that is due now and uses the
//! newest revision.
//!
//! From feature level 7 on, the new run keeps the original's scheduled time, and only `RetryTarget::Run` repeats
//! a run that was already retried or dismissed. The retry of a workflow continues its steps, and that of another
//! unsuccessful run continues its checkpoints.

use raftsman_domain::{JobId, JobSpec, RunId};

use crate::apply::common::{idempotency, job_lookup, planned_run};
use crate::lifecycle::active::is_active;
use crate::lifecycle::checkpoints::{changed_input, inheritance};
use crate::lifecycle::revision::applied_work;
use crate::lifecycle::{backfill, manual_retry, manual_run, workflow};
use crate::schema::command::{Retry, RetryTarget};
use crate::schema::extension::ActiveRunExtension;
use crate::schema::level::{CHECKPOINTS, EXTENSIONS, Rule};
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{FinalState, HistoryRow, LoggedOperation, Requester, StoredReply};
use crate::schema::workflow::StepChoices;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;
use crate::{ReadRows, Resolution};

type RetryResult = Result<Result<RunId, Rejection>, BaseError>;

pub(super) fn apply(change: &mut Change<'_>, retry: &Retry) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &retry.request, |change| {
        let retried = match &retry.target {
            RetryTarget::Run(run) => retry_run(change, *run, retry)?,
            RetryTarget::Unresolved(run) => retry_unless_resolved(change, *run, retry)?,
            RetryTarget::LastDead(job) => match job_lookup::last_dead_run(change, job)? {
                Ok(run) if change.feature_level() >= EXTENSIONS => retry_unless_resolved(change, run, retry)?,
                Ok(run) => retry_run(change, run, retry)?,
                Err(rejection) => Err(rejection),
            },
        };
        Ok(retried.map_or_else(StoredReply::Rejected, StoredReply::Retried))
    })
}

fn retry_unless_resolved(change: &mut Change<'_>, run: RunId, retry: &Retry) -> RetryResult {
    let Some(job) = change.job(run.job)? else { return Ok(Err(Rejection::UnknownRun(run))) };
    if let Some(rejection) = manual_run::child_rejection(run.job, &job) {
        return Ok(Err(rejection));
    }
    match change.rows_before().resolution(run)? {
        Some(Resolution::Retried) => Ok(Err(Rejection::AlreadyRetried(run))),
        Some(Resolution::Dismissed) => Ok(Err(Rejection::AlreadyDismissed(run))),
        None if applied_work::has_succeeded_since(change, run, &job)? => {
            Ok(Err(Rejection::AlreadyRetried(run)))
        }
        None => retry_run(change, run, retry),
    }
}

fn retry_run(change: &mut Change<'_>, run: RunId, retry: &Retry) -> RetryResult {
    let steps = retry.from.choices();
    if change.active_run(run)?.is_some() {
        return Ok(Err(Rejection::StillActive(run)));
    }
    let (Some(original), Some(job)) = (change.history_row(run)?, change.job(run.job)?) else {
        return Ok(Err(Rejection::UnknownRun(run)));
    };
    let work = (original.extension.overrides.as_ref(), Some(original.planned()));
    if let Some(rejection) =
        planned_run::rejection_by_request_id(change, &retry.request, (run.job, &job.spec), work)?
    {
        return Ok(Err(rejection));
    }
    if let Some(problem) =
        backfill::retry_conflict(change, (run, &original), &job, matches!(retry.target, RetryTarget::Run(_)))?
    {
        return Ok(Err(Rejection::Workflow(problem)));
    }
    let continues = steps.filter(|steps| continues_checkpoints(change, &original, &job.spec, steps));
    let plan = continues.map(|steps| inheritance::plan(change, (run, &original), &steps.rerun));
    let inherited = match plan.transpose()?.transpose() {
        Ok(inherited) => inherited,
        Err(problem) => return Ok(Err(Rejection::Checkpoint(problem))),
    };
    let of_workflow = steps.filter(|_| inherited.is_none());
    let plan = of_workflow.map(|steps| workflow::retry::plan(change, (run, &original), &job.spec, steps));
    let resumption = match plan.transpose()?.unwrap_or(Ok(None)) {
        Ok(resumption) => resumption,
        Err(rejection) => return Ok(Err(rejection)),
    };
    if Rule::CheckpointsBelongToInput.applies_at(change.feature_level())
        && !matches!(retry.target, RetryTarget::Run(_))
        && (inherited.is_some() || resumption.is_some())
        && let Some(steps) = steps
        && let Some(problem) = changed_input::describe(change.rows_before(), run, &job.spec, steps)?
    {
        return Ok(Err(Rejection::Checkpoint(format!(
            "{problem}; to continue from them, name the run: `raftsman job retry {run}`; to do all work again, add \
             `--from-start`"
        ))));
    }
    let is_extended = change.feature_level() >= EXTENSIONS;
    if !can_add_run(change, run.job)? {
        // A periodic job cannot hold a suspended run.
        if !(is_extended && job.spec.is_periodic() && job.suspended.is_none()) {
            return Ok(Err(Rejection::StillActive(run)));
        }
        manual_retry::allow_several_runs(change, run.job, &job)?;
    }
    let created = if is_extended {
        let planned = original.planned();
        manual_retry::create(change, &job, (run, original), Some(planned), resumption)?
    } else {
        manual_run::create(change, run.job, &job, ActiveRunExtension::default())?
    };
    if let Ok(new) = created {
        if let Some(inherited) = &inherited {
            inheritance::pass_on(change, new, inherited)?;
        }
        if steps.is_some_and(|steps| !steps.skip.is_empty()) {
            workflow::decision::note_skip(change, new, &retry.reason)?;
        }
        change.log_operation(
            run,
            LoggedOperation::Retried(new),
            Requester::of(&retry.request, &retry.reason),
        )?;
    }
    Ok(created)
}

/// Whether the retry takes over the checkpoints and signals of a run without steps. `rerun` then names checkpoints.
fn continues_checkpoints(
    change: &Change<'_>,
    original: &HistoryRow,
    spec: &JobSpec,
    steps: &StepChoices,
) -> bool {
    let fields = &original.extension;
    // A workflow that never started has no steps to continue, but it can have unread signals.
    let has_steps = fields.workflow.is_some()
        || fields.resumes.is_some()
        || spec.is_workflow() && original.executions > 0;
    let has_work_left = match steps.rerun.is_empty() {
        true => original.final_state != FinalState::Succeeded,
        false => fields.store.is_some() || fields.store_from.is_some(),
    };
    change.feature_level() >= CHECKPOINTS
        && !has_steps
        && spec.extension.parent.is_none()
        && steps.skip.is_empty()
        && has_work_left
}

/// Whether the job can take another run. A one-shot job has at most one active run, whereas a periodic job
/// can have manual runs in addition to its scheduled ones.
fn can_add_run(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    Ok(change.periodic(id)?.is_some() || !is_active(change, id)?)
}
