//! Decides what becomes of a row whose task id belongs to an active job.
//!
//! Nobody reads the response to a row, so `IGNORE` would drop its work without a trace. Such a row is submitted with `REJECT`
//! instead, which records nothing in a conflict. It is then deleted only if the active job is the same work.

use raftsman_domain::workflow::is_same_payload;
use raftsman_domain::{JobId, JobSpec, Timestamp};
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_state_machine::schema::row::Recurrence;
use raftsman_state_machine::{BaseError, ReadRows, Rows, RunState};

use super::{RowError, Verdict};
use crate::services::job::submit::{has_delay, has_other_schedule};

/// The active jobs into which a row may merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Merge {
    /// The row rejects or replaces the job, as any submit does.
    Never,
    /// The row has no `on_conflict`.
    SameWork { has_delay: bool },
    /// The row has `IGNORE`.
    SameKind,
}

impl Merge {
    /// Returns the rule of a job, and makes the job reject a conflict if that rule must decide.
    pub(super) fn take_from(job: &mut pb::Job) -> Merge {
        let merge = match pb::OnConflict::try_from(job.on_conflict) {
            Ok(pb::OnConflict::Unspecified) if job.debounce.is_none() => {
                Merge::SameWork { has_delay: has_delay(job) }
            }
            Ok(pb::OnConflict::Ignore) if job.debounce.is_none() => Merge::SameKind,
            _ => return Merge::Never,
        };
        job.set_on_conflict(pb::OnConflict::Reject);
        merge
    }

    /// `rows` must include the entry that reported the conflict.
    pub(super) fn resolve(
        self,
        rows: &Rows<'_>,
        job: &JobSpec,
        holder: JobId,
        now: Timestamp,
    ) -> Result<Verdict, BaseError> {
        let Some(active) = rows.job(holder)? else { return Ok(Verdict::Postponed) };
        if is_ending(rows, holder)? {
            return Ok(Verdict::Postponed);
        }
        let difference = match self {
            _ if active.spec.kind != job.kind => "another kind",
            Merge::SameWork { .. } if !has_same_input(&active.spec, job) => "another payload or other params",
            Merge::SameWork { has_delay } if has_other_schedule(&active.spec, job, has_delay, now) => {
                "another schedule"
            }
            _ => return Ok(Verdict::Submitted),
        };
        let text = format!(
            "active job {holder} has the task id {} with {difference}; give the row another task id or none, or clear its error once \
             that job has ended",
            job.task_id
        );
        Ok(Verdict::Rejected(RowError::new(RpcError::not_applied(Reason::JobExists, text))))
    }
}

/// Whether the job has ended, or only waits for runs that were asked to stop.
fn is_ending(rows: &Rows<'_>, job: JobId) -> Result<bool, BaseError> {
    if rows.periodic(job)?.is_some_and(|row| row.recurrence != Recurrence::Stopped { restart: false }) {
        return Ok(false);
    }
    let runs = rows.active_runs_of(job, usize::MAX)?;
    Ok(runs.iter().all(|run| !matches!(&run.state, RunState::Active(live) if live.stop.is_none())))
}

fn has_same_input(one: &JobSpec, other: &JobSpec) -> bool {
    is_same_payload(&one.payload, &other.payload)
        && one.params == other.params
        && one.secret_params == other.secret_params
        && one.extension.workflow == other.extension.workflow
}
