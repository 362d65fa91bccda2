//! Lookups and precondition checks that the commands on a single job share.

use std::sync::Arc;

use raftsman_domain::{JobId, RunId};

use crate::ReadRows;
use crate::rules::job_view::run_before_skips;
use crate::rules::run_target::Purpose;
use crate::schema::command::{JobOperation, JobRef};
use crate::schema::key::Key;
use crate::schema::level::COMPOSITION;
use crate::schema::reply::{OperationReply, Rejection};
use crate::schema::row::{
    ActiveRun, ActiveState, FinalState, JobRow, Recurrence, Row, StopReason, StoredReply,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The target job, or the response that explains why the command cannot be applied.
pub(in crate::apply) type JobLookup = Result<(JobId, Arc<JobRow>), StoredReply>;

/// Resolves a job reference. A task key resolves to the job that holds it or held it last.
pub(in crate::apply) fn find(change: &Change<'_>, job: &JobRef) -> Result<Option<JobId>, BaseError> {
    match job {
        JobRef::Id(job) => Ok(Some(*job)),
        JobRef::Key(group, task) => change.find_job(group, task),
    }
}

/// Returns the last dead run of a job. The command must not have written anything yet.
pub(in crate::apply) fn last_dead_run(
    change: &Change<'_>,
    job: &JobRef,
) -> Result<Result<RunId, Rejection>, BaseError> {
    let Some(id) = find(change, job)? else { return Ok(Err(Rejection::UnknownJob)) };
    if change.job(id)?.is_none() {
        return Ok(Err(Rejection::UnknownJob));
    }
    Ok(change.rows_before().resolve_run(id, Purpose::ResolveFailure)?.ok_or(Rejection::NoDeadRun(id)))
}

/// Returns the command's target job if it exists and has the expected revision.
pub(in crate::apply) fn find_with_revision(
    change: &Change<'_>,
    command: &JobOperation,
) -> Result<JobLookup, BaseError> {
    let Some(id) = find(change, &command.job)? else { return Ok(Err(OperationReply::NotFound.into())) };
    let Some(job) = change.job(id)? else { return Ok(Err(OperationReply::NotFound.into())) };
    if command.expected_revision != 0 && command.expected_revision != job.revision {
        let differs = Rejection::RevisionDiffers { job: id, revision: job.revision };
        return Ok(Err(StoredReply::Rejected(differs)));
    }
    Ok(Ok((id, job)))
}

/// Whether the job was cancelled but still has an executing run.
pub(in crate::apply) fn is_being_cancelled(change: &Change<'_>, id: JobId) -> Result<bool, BaseError> {
    if let Some(row) = change.periodic(id)? {
        // A prune also stops the recurrence, but the workflows and held runs that it leaves must remain controllable.
        let continues = |live: &ActiveRun| {
            live.stop != Some(StopReason::Cancel)
                && (live.extension.is_workflow
                    || live.is_resumable()
                    || matches!(live.state, ActiveState::Suspended { .. }))
        };
        return Ok(matches!(row.recurrence, Recurrence::Stopped { restart: false })
            && !(change.feature_level() >= COMPOSITION
                && change.active_runs(id)?.iter().any(|(_, live)| continues(live))));
    }
    Ok(change.active_runs(id)?.iter().any(|(_, live)| live.stop == Some(StopReason::Cancel)))
}

/// Returns the final state of the job's last run.
pub(in crate::apply) fn last_final_state(change: &Change<'_>, job: JobId) -> Result<FinalState, BaseError> {
    let number = change.job(job)?.map_or(0, |row| row.next_number.saturating_sub(1));
    let last = first_final_state_from(change, RunId { job, number })?;
    if let Some(final_state) = last
        && let Some((_, row)) =
            run_before_skips(change.feature_level(), RunId { job, number }, final_state, |run| {
                change.history_row(run)
            })?
    {
        return Ok(row.final_state);
    }
    // Runs are purged in the order in which they ended. If runs overlapped, an earlier run can therefore
    // outlast the last one.
    let remaining =
        if last.is_none() { first_final_state_from(change, RunId { job, number: 0 })? } else { last };
    Ok(remaining.unwrap_or(FinalState::Cancelled))
}

fn first_final_state_from(change: &Change<'_>, run: RunId) -> Result<Option<FinalState>, BaseError> {
    let (from, to) = (Key::History(run), Key::History(RunId::of_whole(run.job)));
    Ok(match change.scan(&from, &to, 1)?.pop() {
        Some((_, Row::History(row))) => Some(row.final_state),
        Some(_) | None => None,
    })
}

impl From<OperationReply> for StoredReply {
    fn from(result: OperationReply) -> StoredReply {
        StoredReply::Operation(result)
    }
}
