//! Suspends the one-shot and on-demand jobs that have overdue work, so that an operator can resume or cancel them after a restore.

use raftsman_domain::{JobId, Position, RunId};

use crate::lifecycle::checkpoints::review::hold;
use crate::schema::key::Key;
use crate::schema::limits::DUE_PER_ENTRY_MAX;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;
use crate::views::overdue::SnapshotState;

/// Holds the overdue runs among a batch of active runs that starts at `from`. Returns the start of the next batch.
pub(super) fn next_batch(change: &mut Change<'_>, from: RunId) -> Result<Option<RunId>, BaseError> {
    let end = Key::Active(RunId::of_whole(JobId(Position::MAX)));
    let mut next = None;
    for row in change.scan(&Key::Active(from), &end, DUE_PER_ENTRY_MAX)? {
        let (Key::Active(run), Row::Active(active)) = row else { continue };
        if SnapshotState::of_overdue(&active, change.now()).is_some() {
            hold(change, active.extension.child.as_ref().map_or(run, |link| link.root))?;
        }
        next = Some(RunId { number: run.number + 1, ..run });
    }
    Ok(next)
}
