//! Creates manual runs. A manual run is due now, uses the newest revision, and is additional to a periodic
//! job's occurrences.
//!
//! An on-demand job has only manual runs. They are its regular work, so they obey its suspension and start deadline.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunId, RunOverrides};

use crate::ReadRows;
use crate::lifecycle::{active, backfill, gates, routing, start};
use crate::schema::effect::Effect;
use crate::schema::extension::ActiveRunExtension;
use crate::schema::gate::RunGate;
use crate::schema::limits::ACTIVE_RUNS_MAX;
use crate::schema::reply::Rejection;
use crate::schema::row::{ActiveRun, ActiveState, JobRow, PeriodicRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Creates the run and thereby makes the job active. The run is ready, unless it is a retry that must wait
/// for earlier runs. A one-shot job must have no active run.
pub(crate) fn create(
    change: &mut Change<'_>,
    id: JobId,
    job: &JobRow,
    extension: ActiveRunExtension,
) -> Result<Result<RunId, Rejection>, BaseError> {
    if let Some(rejection) = child_rejection(id, job) {
        return Ok(Err(rejection));
    }
    let holder = active::task_key_holder(change, &job.spec.node_group, &job.spec.task_id)?;
    if let Some(other) = holder.filter(|holder| *holder != id) {
        return Ok(Err(Rejection::KeyTaken(other)));
    }
    let periodic = change.periodic(id)?;
    if periodic.as_ref().is_some_and(|row| row.active_runs >= ACTIVE_RUNS_MAX) {
        return Ok(Err(Rejection::TooManyActive(id)));
    }
    let refreshed = match backfill::adopt_newest_revision(change, id, job)? {
        Ok(refreshed) => refreshed,
        Err(rejection) => return Ok(Err(rejection)),
    };
    let job = refreshed.as_ref().unwrap_or(job);
    let number = match &periodic {
        Some(row) => {
            let (next_number, active_runs) = (row.next_number + 1, row.active_runs + 1);
            change.put_periodic(id, PeriodicRow { next_number, active_runs, ..PeriodicRow::clone(row) })?;
            row.next_number
        }
        None => {
            change.put_job(id, JobRow { next_number: job.next_number + 1, ..job.clone() })?;
            job.next_number
        }
    };
    change.put_task_key(&job.spec, id)?;
    let (run, now) = (RunId { job: id, number }, change.now());
    let revisions = (job.revision, job.schedule_revision);
    let overlaps = job.spec.rely_on_previous_cycle
        && !job.spec.is_on_demand()
        && periodic.as_ref().is_some_and(|row| row.active_runs > 0);
    let mut new_run = start::new_run(now, &job.spec, revisions, now, ActiveState::Ready { since: now });
    // In an ordered gate, a retry goes before the later runs of its job instead of waiting for them.
    let is_queued =
        overlaps && extension.planned.is_some() && !gates::prevents_overlap(change, run, &new_run)?;
    if is_queued {
        new_run.state = ActiveState::QUEUED;
    }
    let ActiveRunExtension {
        planned,
        resolves,
        overrides,
        resumption,
        gate,
        secret_input,
        earlier_handlers,
        ..
    } = extension;
    let secret_input =
        (secret_input || job.spec.extension.secret_payload) && (overrides.is_some() || resumption.is_some());
    let is_workflow = new_run.extension.is_workflow || resumption.is_some();
    let fresh = ActiveRunExtension::clone(&new_run.extension);
    let gate = gate_of(&job.spec, overrides.as_deref())
        .map(|new| gate.filter(|original| original.is_same_key(&new)).unwrap_or(new));
    new_run.extension = ActiveRunExtension {
        planned,
        resolves,
        overrides,
        resumption,
        is_workflow,
        gate,
        secret_input,
        earlier_handlers,
        ..fresh
    }
    .into();
    routing::follow_request(change, &mut new_run, &job.spec);
    gates::breakers::follow_retries(change, &mut new_run, &job.spec);
    new_run.periodic = periodic.is_some();
    new_run.start_by = new_run.start_by.filter(|_| has_start_deadline(&job.spec, &new_run));
    let is_held = job.suspended.is_some() && job.spec.is_on_demand();
    (new_run.manual, new_run.despite_suspend) = (true, job.suspended.is_some() && !is_held);
    if is_held {
        new_run.state = ActiveState::Suspended { until: None };
    }
    gates::on_manual_run(change, id, &mut new_run)?;
    change.put_new_active(run, new_run);
    if !is_queued && !is_held {
        change.effect(Effect::Ready(job.spec.node_group.clone()));
    }
    Ok(Ok(run))
}

/// Whether this is an on-demand job that was neither cancelled nor pruned.
pub(crate) fn accepts_triggers(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    Ok(change.periodic(id)?.is_some_and(|row| row.extension.on_demand && !row.is_exhausted()))
}

/// Whether the job's start deadline applies to this manual run. It never applies to a manual retry.
pub(crate) fn has_start_deadline(spec: &JobSpec, run: &ActiveRun) -> bool {
    spec.is_on_demand() && run.extension.planned.is_none()
}

/// Returns the gate of a run with these overrides. A trigger must supply the param of the key, but a later update can name
/// one that the run lacks. Such runs share the unresolved key.
pub(crate) fn gate_of(spec: &JobSpec, overrides: Option<&RunOverrides>) -> Option<Arc<RunGate>> {
    let mut gate = gates::of_spec(spec)?;
    if let Ok(Some(key)) = spec.gate_key_from_param(overrides) {
        Arc::make_mut(&mut gate).key = key;
    }
    Some(gate)
}

/// A child has exactly one run, because its parent has already recorded the outcome.
pub(crate) fn child_rejection(id: JobId, job: &JobRow) -> Option<Rejection> {
    let parent = job.spec.extension.parent.as_ref()?;
    let (step, root) = (&parent.step, parent.root);
    Some(Rejection::Workflow(format!(
        "job {id} belongs to step {step} of a workflow and cannot run again by itself; retry run {root} instead"
    )))
}
