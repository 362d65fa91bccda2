//! Runs a job now, regardless of its schedule and even if it is suspended. The schedule does not change.
//!
//! A periodic job gets a manual run in addition to its scheduled ones. A finished job gets a new run, as for
//! a manual retry. An active one-shot job has only one run, so that run is made ready now.
//!
//! An on-demand job gets a new run for each trigger, which waits while the job is suspended.
//!
//! A trigger can override the payload and params of its run. The run keeps them for all its attempts.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{JobId, JobSpec, RunId, RunOverrides};

use crate::ReadRows;
use crate::apply::common::{idempotency, job_lookup, planned_run};
use crate::lifecycle::checkpoints::waits;
use crate::lifecycle::start::resubmission;
use crate::lifecycle::workflow::approval;
use crate::lifecycle::{manual_retry, manual_run, routing};
use crate::schema::command::Trigger;
use crate::schema::effect::Effect;
use crate::schema::extension::ActiveRunExtension;
use crate::schema::level::{EXTENSIONS, Rule};
use crate::schema::reply::{OperationReply, Rejection, Reply};
use crate::schema::row::{
    ActiveRun, ActiveState, FinalState, JobRow, LoggedOperation, Recurrence, Requester, StoredReply,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &Trigger) -> Result<Reply, BaseError> {
    let (command, overrides) = (&command.operation, command.overrides.as_ref());
    idempotency::deduplicate(change, &command.request, |change| {
        let (id, job) = match job_lookup::find_with_revision(change, command)? {
            Ok(found) => found,
            Err(result) => return Ok(result),
        };
        if let Some(rejection) = approval::rejection(change, RunId { job: id, number: 0 })? {
            return Ok(StoredReply::Rejected(rejection));
        }
        if let Some(rejection) = planned_run::rejection_by_request_id(
            change,
            &command.request,
            (id, &job.spec),
            (overrides, None),
        )? && adds_run(change, id)?
        {
            return Ok(StoredReply::Rejected(rejection));
        }
        let result = match overrides {
            _ if job.spec.is_on_demand() => trigger_on_demand(change, id, &job, overrides)?,
            Some(overrides) => trigger_with(change, id, &job, overrides)?,
            None => trigger(change, id, &job)?,
        };
        if let StoredReply::Operation(OperationReply::Triggered(run)) = result {
            change.log_job(
                id,
                LoggedOperation::Triggered(run),
                Requester::of(&command.request, &command.reason),
            )?;
        }
        Ok(result)
    })
}

fn trigger_on_demand(
    change: &mut Change<'_>,
    id: JobId,
    job: &JobRow,
    overrides: Option<&Arc<RunOverrides>>,
) -> Result<StoredReply, BaseError> {
    if !manual_run::accepts_triggers(change, id)? {
        return Ok(StoredReply::Rejected(Rejection::Workflow(format!(
            "on-demand job {id} was cancelled or pruned; submit or apply it again before you trigger it"
        ))));
    }
    let problem = overrides.and_then(|overrides| overrides_problem(change, &job.spec, overrides));
    if let Some(problem) = problem.or_else(|| job.spec.gate_key_from_param(overrides.map(Arc::as_ref)).err())
    {
        return Ok(StoredReply::Rejected(Rejection::InvalidOverrides(problem)));
    }
    let extension = ActiveRunExtension { overrides: overrides.cloned(), ..ActiveRunExtension::default() };
    let created = manual_run::create(change, id, job, extension)?;
    Ok(created.map_or_else(StoredReply::Rejected, |run| OperationReply::Triggered(run).into()))
}

fn trigger_with(
    change: &mut Change<'_>,
    id: JobId,
    job: &JobRow,
    overrides: &Arc<RunOverrides>,
) -> Result<StoredReply, BaseError> {
    let rejected = |problem| Ok(StoredReply::Rejected(Rejection::InvalidOverrides(problem)));
    if let Some(problem) = overrides_problem(change, &job.spec, overrides) {
        return rejected(problem);
    }
    if change.periodic(id)?.is_none()
        && let Some((run, _)) =
            change.active_runs(id)?.iter().find(|(_, live)| live.extension.has_checkpoints)
    {
        return rejected(format!(
            "run {run} has checkpoints, so it keeps its input; trigger it without overrides"
        ));
    }
    match trigger(change, id, job)? {
        StoredReply::Operation(OperationReply::Triggered(run)) => {
            if let Some(live) = change.active_run(run)? {
                let mut live = ActiveRun::clone(&live);
                live.extension.overrides = Some(Arc::clone(overrides));
                live.extension.secret_input |= job.spec.extension.secret_payload;
                routing::follow_request(change, &mut live, &job.spec);
                change.put_active(run, live)?;
            }
            Ok(OperationReply::Triggered(run).into())
        }
        StoredReply::Operation(OperationReply::AlreadyReady(run) | OperationReply::AlreadyRunning(run)) => {
            rejected(format!(
                "run {run} is already ready or running; trigger the job when that run has finished"
            ))
        }
        other => Ok(other),
    }
}

/// Returns the reason why the job cannot run with these overrides.
fn overrides_problem(change: &Change<'_>, job: &JobSpec, overrides: &RunOverrides) -> Option<String> {
    if let Some(name) = overrides.params.keys().find(|name| job.secret_params.reveal().contains_key(*name)) {
        return Some(format!("param {name} is a secret param of the job; update the job to change it"));
    }
    if Rule::TriggersCannotImitateParams.applies_at(change.feature_level())
        && let Some((given, known)) = overrides.imitated_param(job)
    {
        return Some(format!(
            "a script would read param {given} as {known}, but the job's condition, gate key or secret of that name would \
             not; spell it {known}, or choose another name"
        ));
    }
    if Rule::TriggersCannotImitateParams.applies_at(change.feature_level())
        && let Some((given, known)) = overrides.repunctuated_param(job)
    {
        return Some(format!(
            "param {given} and the job's param {known} would share one variable in a script; spell it {known}, or choose \
             another name"
        ));
    }
    if Rule::TriggerParamsReachSteps.applies_at(change.feature_level())
        && let Some((name, step)) = overrides.shadowed_param(job)
    {
        return Some(format!(
            "step {step} would ignore param {name}, because it has its own value; move that default to the workflow, or \
             give the workflow another value of {name} if the step must keep its own"
        ));
    }
    let errors = overrides.applied_to(job).check().err()?;
    let problems: Vec<String> = errors.iter().map(ToString::to_string).collect();
    Some(problems.join("; "))
}

/// Whether a trigger of the job would create a run.
pub(super) fn adds_run(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    Ok(!has_one_run(change, id)? || change.active_runs(id)?.is_empty())
}

/// Whether a trigger starts the job's active run, if it has one, instead of adding another.
fn has_one_run(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    Ok(change.periodic(id)?.is_none_or(|row| matches!(row.recurrence, Recurrence::Stopped { restart: true })))
}

fn trigger(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<StoredReply, BaseError> {
    let has_one_run = has_one_run(change, id)?;
    match change.active_runs(id)?.into_iter().next().filter(|_| has_one_run) {
        Some((run, live)) => {
            let mut live = ActiveRun::clone(&live);
            let ended = match live.parked().map(|wait| wait.signal.clone()) {
                Some(Some(signal)) => Err(format!(
                    "run {run} waits for signal {signal:?}, which a trigger cannot replace; send it with `raftsman job signal`"
                )),
                Some(None) => waits::end_early(change, (run, &mut live), Bytes::new())?,
                None => Ok(()),
            };
            match ended {
                Ok(()) => trigger_existing_run(change, run, live).map(StoredReply::Operation),
                Err(problem) => Ok(StoredReply::Rejected(Rejection::Checkpoint(problem))),
            }
        }
        None => {
            let created = new_run(change, id, job)?;
            Ok(created.map_or_else(StoredReply::Rejected, |run| OperationReply::Triggered(run).into()))
        }
    }
}

/// Triggering a dead one-shot job repeats its work, so the new run counts as the retry of the dead one.
fn new_run(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<Result<RunId, Rejection>, BaseError> {
    let last = RunId { job: id, number: job.next_number.saturating_sub(1) };
    if change.feature_level() >= EXTENSIONS
        && !job.spec.is_periodic()
        && change.periodic(id)?.is_none()
        && let Some(dead) = change.history_row(last)?.filter(|row| row.final_state == FinalState::Dead)
    {
        return manual_retry::create(change, job, (last, dead), None, None);
    }
    manual_run::create(change, id, job, ActiveRunExtension::default())
}

/// Triggers an existing run: the only run of a one-shot job, or a run of an older revision that blocks the
/// newest one.
fn trigger_existing_run(
    change: &mut Change<'_>,
    run: RunId,
    mut live: ActiveRun,
) -> Result<OperationReply, BaseError> {
    let now = change.now();
    match live.state {
        ActiveState::Ready { .. } => return Ok(OperationReply::AlreadyReady(run)),
        ActiveState::Executing { .. } | ActiveState::Parent(_) => {
            return Ok(OperationReply::AlreadyRunning(run));
        }
        ActiveState::Suspended { .. } => live.despite_suspend = true,
        ActiveState::Waiting { .. } => resubmission::end_wait(now, &mut live),
    }
    live.state = ActiveState::Ready { since: now };
    live.due = live.due.min(now);
    // The caller wants the run to start now, so its start deadline no longer applies.
    live.start_by = None;
    change.effect(Effect::Ready(live.node_group.clone()));
    change.put_active(run, live)?;
    Ok(OperationReply::Triggered(run))
}
