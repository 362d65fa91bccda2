//! Tracks which revision of a job each run uses. An executing run keeps the specification with which it was
//! dispatched. A run that has not been dispatched yet, or that is retried, uses the newest revision. If it has
//! checkpoints, it keeps the input from which they were computed.

pub(crate) mod applied_work;
pub(crate) mod rotated_secrets;

use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, RunId};

use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::level::COMPOSITION;
use crate::schema::row::{ActiveRun, JobRow, OldSpecRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(crate) use rotated_secrets::record_secrets;

/// Retains the specification of `old` before a newer revision replaces it. The executing run needs it if its
/// push is resent.
pub(crate) fn retain_spec(
    change: &mut Change<'_>,
    job: JobId,
    old: &JobRow,
    live: &ActiveRun,
) -> Result<(), BaseError> {
    if live.revision != old.revision {
        return Ok(());
    }
    add_user(change, (job, live.revision), Arc::clone(&old.spec))
}

fn add_user(
    change: &mut Change<'_>,
    (job, revision): (JobId, u32),
    spec: Arc<JobSpec>,
) -> Result<(), BaseError> {
    let users = change.old_spec(job, revision)?.map_or(0, |body| body.users);
    change.put_old_spec(job, revision, OldSpecRow { users: users + 1, spec })
}

/// Lets a run with checkpoints keep its input before it moves to the revision `new`. Until the input changes, a rotation
/// of secret params still reaches the run.
pub(crate) fn keep_input(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    new: &JobSpec,
) -> Result<(), BaseError> {
    if !live.extension.has_checkpoints || live.executions == 0 || live.extension.input_revision.is_some() {
        return Ok(());
    }
    let old = change.spec_of(run.job, live.revision)?;
    if (JobSpec { secret_params: new.secret_params.clone(), ..new.with_input_of(&old) }) == *new {
        return Ok(());
    }
    live.extension.input_revision = Some(live.revision);
    add_user(change, (run.job, live.revision), old)
}

/// Returns the run's revision with the input that the run has kept or was triggered with.
#[inline]
pub(crate) fn effective_spec(
    change: &Change<'_>,
    run: RunId,
    live: &ActiveRun,
) -> Result<Arc<JobSpec>, BaseError> {
    let mut spec = change.spec_of(run.job, live.revision)?;
    if let Some(revision) = live.extension.input_revision {
        spec = Arc::new(spec.with_input_of(&*change.spec_of(run.job, revision)?));
    }
    let spec = change.rows_before().with_rotated_secrets(live, spec)?;
    Ok(match &live.extension.overrides {
        Some(overrides) => Arc::new(overrides.applied_to(&spec)),
        None => spec,
    })
}

/// Decrements the reference count of an old specification, and deletes it when the count reaches zero.
pub(crate) fn release_spec(change: &mut Change<'_>, job: JobId, revision: u32) -> Result<(), BaseError> {
    match change.old_spec(job, revision)? {
        Some(mut old) if old.users > 1 => {
            old.users -= 1;
            change.put_old_spec(job, revision, old)
        }
        Some(_) => change.delete(Key::OldSpec(job, revision)),
        None => Ok(()),
    }
}

/// Moves a run to the newest revision after its execution has ended and before it is dispatched again.
pub(crate) fn adopt_newest(
    change: &mut Change<'_>,
    run: RunId,
    live: &mut ActiveRun,
) -> Result<(), BaseError> {
    let Some(job) = change.job(run.job)?.filter(|job| job.revision != live.revision) else { return Ok(()) };
    let is_exempt = is_exempt_from_deadline(change, run, live)?;
    keep_input(change, (run, live), &job.spec)?;
    release_spec(change, run.job, live.revision)?;
    adopt(change, live, &job.spec, job.revision);
    live.start_by.take_if(|_| is_exempt);
    Ok(())
}

/// Whether a trigger has lifted the start deadline of a run. A newer revision must not bring it back.
pub(crate) fn is_exempt_from_deadline(
    change: &Change<'_>,
    run: RunId,
    live: &ActiveRun,
) -> Result<bool, BaseError> {
    Ok(change.feature_level() >= COMPOSITION
        && live.start_by.is_none()
        && change.spec_of(run.job, live.revision)?.start_deadline.is_some())
}

/// Copies the fields that a run caches from a specification. The due time does not change. Neither do the
/// node group and the gate once the run has executed, so that a run is counted, limited and retried where it was
/// dispatched.
pub(crate) fn adopt(change: &Change<'_>, live: &mut ActiveRun, spec: &JobSpec, revision: u32) {
    live.revision = revision;
    if live.executions == 0 {
        live.node_group = spec.node_group.clone();
        let gate = super::manual_run::gate_of(spec, live.extension.overrides.as_deref());
        // A retry keeps its position as long as it keeps its key.
        if !gate.as_ref().zip(live.extension.gate.as_ref()).is_some_and(|(new, old)| new.is_same_key(old)) {
            live.extension.gate = gate;
        }
    }
    let continues_steps = live.extension.resumption.is_some() || live.extension.workflow.is_some();
    if live.extension.input_revision.is_none() {
        live.extension.is_workflow = spec.is_workflow() || continues_steps;
        live.kind = spec.kind.clone();
    }
    live.extension.route.clone_from(&spec.extension.route);
    live.extension.is_handler = spec.extension.failure.is_some();
    super::routing::follow_request(change, live, spec);
    super::gates::breakers::follow_retries(change, live, spec);
    live.priority = spec.priority;
    live.feedback_to = spec.feedback_group().cloned();
    live.start_by = spec
        .start_deadline
        .filter(|_| !live.manual || super::manual_run::has_start_deadline(spec, live))
        .map(|deadline| live.due + live.extension.delay + deadline);
    super::workflow::approval::follow_revision(live, spec);
}
