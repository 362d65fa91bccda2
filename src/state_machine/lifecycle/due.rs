//! Handles a waiting run that becomes due: the run becomes ready, or is skipped if it is too late to start.

use raftsman_domain::RunId;

use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::occurrences;
use crate::schema::effect::Effect;
use crate::schema::row::{ActiveRun, ActiveState, FinalState, SkipReason};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(crate) fn make_ready_or_skip(
    change: &mut Change<'_>,
    id: RunId,
    mut live: ActiveRun,
) -> Result<(), BaseError> {
    if live.executions == 0
        && let Some(reason) = skip_reason(change, id, &live)?
    {
        let final_state = FinalState::Skipped { reason, last: live.due, count: 1 };
        return end::end_run(
            change,
            id,
            live,
            RunEnd::without_result(final_state, "it was due too long ago"),
        );
    }
    live.state = ActiveState::Ready { since: change.now() };
    change.effect(Effect::Ready(live.node_group.clone()));
    change.put_active(id, live)
}

/// Returns the reason to skip a run that is processed too late: a passed start deadline or a misfire.
fn skip_reason(change: &Change<'_>, run: RunId, live: &ActiveRun) -> Result<Option<SkipReason>, BaseError> {
    let now = change.now();
    if live.is_too_late(now) {
        return Ok(Some(SkipReason::DeadlinePassed));
    }
    let spec = change.spec_of(run.job, live.revision)?;
    let misfired = now.since(live.due + live.extension.delay) > spec.misfire_after
        && occurrences::misfires_to_run(spec.misfire) == 0;
    Ok(misfired.then_some(SkipReason::Misfired))
}
