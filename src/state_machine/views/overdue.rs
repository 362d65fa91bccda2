//! Finds, row by row, the runs and schedules in a snapshot that a restore would treat as missed, so that an
//! operator can review them before restoring.

use bytes::Bytes;
use raftsman_domain::{JobId, NodeGroup, RunId, TaskId, Timestamp};

use crate::schema::codec;
use crate::schema::key::{Key, tag};
use crate::schema::row::{ActiveRun, ActiveState, Row};
use crate::tables::base_store::BaseError;

/// A run or schedule that was in flight when the snapshot was taken, or has become due since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overdue {
    /// For a schedule, the id that stands for the whole job.
    pub run: RunId,
    pub node_group: NodeGroup,
    pub due: Timestamp,
    pub state: SnapshotState,
}

/// The state at the time of the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SnapshotState {
    Executing,
    Ready,
    /// Waiting for its due time or for a retry.
    Waiting,
    /// A periodic job whose next scheduled time has passed.
    Scheduled,
    /// Waiting for a signal that the old cluster may have accepted.
    AwaitingSignal,
}

impl SnapshotState {
    /// Returns the state of a run if it is overdue at `now`. A workflow that only waits for its children is not overdue
    /// itself, although they may be.
    pub(crate) fn of_overdue(run: &ActiveRun, now: Timestamp) -> Option<SnapshotState> {
        match &run.state {
            ActiveState::Executing { .. } => Some(SnapshotState::Executing),
            ActiveState::Parent(state) => {
                let has_work =
                    state.queued.is_some() || state.deadline.is_some_and(|deadline| deadline <= now);
                has_work.then_some(SnapshotState::Executing)
            }
            ActiveState::Ready { .. } => Some(SnapshotState::Ready),
            // The old cluster may have started it as soon as the awaited run had ended.
            ActiveState::Waiting { .. } if run.extension.awaited_run.is_some() => Some(SnapshotState::Ready),
            ActiveState::Waiting { until } => (*until <= now).then_some(SnapshotState::Waiting),
            ActiveState::Suspended { .. } => None,
        }
    }
}

impl Overdue {
    /// Returns the job and its task id if this encoded row is that of a wanted job.
    pub fn task_id_in(key: &[u8], row: &[u8], is_wanted: impl Fn(JobId) -> bool) -> Option<(JobId, TaskId)> {
        if let Some(Key::Job(id)) = Key::from_bytes(key)
            && is_wanted(id)
            && let Ok(Row::Job(job)) = codec::decode_row(Bytes::copy_from_slice(row))
        {
            return Some((id, job.spec.task_id.clone()));
        }
        None
    }

    /// Returns the overdue run or schedule in this encoded row as of `now`, if any.
    ///
    /// # Errors
    /// Fails if the row cannot be decoded.
    pub fn of(key: &[u8], row: &[u8], now: Timestamp) -> Result<Option<Overdue>, BaseError> {
        if !matches!(key.first(), Some(&(tag::ACTIVE | tag::PERIODIC))) {
            return Ok(None);
        }
        let corrupt = |problem: String| BaseError::Corrupt { key: format!("{key:02x?}"), problem };
        let row =
            codec::decode_row(Bytes::copy_from_slice(row)).map_err(|error| corrupt(error.to_string()))?;
        Ok(match (Key::from_bytes(key), row) {
            (Some(Key::Active(run)), Row::Active(active)) => {
                let awaiting = active.signal_deadline().map(|_| SnapshotState::AwaitingSignal);
                let state = SnapshotState::of_overdue(&active, now).or(awaiting);
                state.map(|state| Overdue {
                    run,
                    node_group: active.node_group.clone(),
                    due: active.due,
                    state,
                })
            }
            (Some(Key::Periodic(job)), Row::Periodic(row)) => {
                let (run, node_group) = (RunId::of_whole(job), row.node_group.clone());
                let due = row.next_delayed_time().filter(|next| *next <= now);
                due.map(|due| Overdue { run, node_group, due, state: SnapshotState::Scheduled })
            }
            _ => return Err(corrupt("the row belongs to a different table than its key".into())),
        })
    }
}
