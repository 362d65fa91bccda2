//! Finds, row by row, the runs and schedules in a snapshot that a restore would treat as missed, so that an
//! operator can review them before restoring.

use bytes::Bytes;
use raftsman_domain::{NodeGroup, RunId, Timestamp};

use crate::schema::codec;
use crate::schema::key::{Key, tag};
use crate::schema::row::{ActiveState, Row};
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
}

impl Overdue {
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
                let state = match active.state {
                    ActiveState::Executing { .. } | ActiveState::Parent(_) => Some(SnapshotState::Executing),
                    ActiveState::Ready { .. } => Some(SnapshotState::Ready),
                    ActiveState::Waiting { until } => Some(SnapshotState::Waiting).filter(|_| until <= now),
                    ActiveState::Suspended { .. } => None,
                };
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
