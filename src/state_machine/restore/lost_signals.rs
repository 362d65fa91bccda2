//! Keeps a job from acting on the timeout of a signal that the old cluster may have accepted after the snapshot.
//!
//! A restore marks the roots that have begun or are due. They continue, and receive new signals as usual. If one of their
//! waits for a signal reaches its deadline, the job is held for review instead.

use raftsman_domain::{JobId, Position, RunId, Timestamp};

use crate::ReadRows;
use crate::lifecycle::workflow::control;
use crate::schema::key::Key;
use crate::schema::limits::DUE_PER_ENTRY_MAX;
use crate::schema::row::{ActiveRun, ActiveState, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Marks a batch of active runs that starts at `from`. Returns the start of the next batch.
pub(super) fn next_batch(
    change: &mut Change<'_>,
    from: RunId,
    snapshot: Timestamp,
) -> Result<Option<RunId>, BaseError> {
    let end = Key::Active(RunId::of_whole(JobId(Position::MAX)));
    let mut next = None;
    for row in change.scan(&Key::Active(from), &end, DUE_PER_ENTRY_MAX)? {
        let (Key::Active(run), Row::Active(before)) = row else { continue };
        let mut live = ActiveRun::clone(&before);
        let root = live.extension.child.as_ref().map_or(run, |link| link.root);
        if run == root && (live.executions > 0 || live.is_in_flight() || live.due <= change.now()) {
            live.extension.signals_lost_after.get_or_insert(snapshot);
        }
        let wait = live.extension.wait.as_ref().filter(|wait| wait.signal.is_some() && !live.is_in_flight());
        // The restore may have parked the run after its deadline, which made it ready.
        if let Some(until) = wait.map(|wait| wait.until).filter(|until| *until > snapshot) {
            let is_held = change.job(root.job)?.is_some_and(|job| job.is_held());
            let is_suspended = matches!(live.state, ActiveState::Suspended { .. });
            crate::lifecycle::start::resubmission::end_wait(change.now(), &mut live);
            live.state = if is_suspended {
                ActiveState::Suspended { until: Some(until) }
            } else {
                ActiveState::Waiting { until }
            };
            if is_held && (is_suspended || control::follow_suspension(change, run, &live)?) {
                live.state = ActiveState::Suspended { until: Some(until) };
                live.extension.wait_left = live.extension.wait_left.max(Some(until.since(snapshot)));
            }
        }
        if live != *before {
            change.put_active(run, live)?;
        }
        next = Some(RunId { number: run.number + 1, ..run });
    }
    Ok(next)
}
