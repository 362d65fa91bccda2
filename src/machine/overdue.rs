//! Finds, row by row, the runs and schedules in a snapshot that a restore would treat as missed, so that an
//! operator can review them before restoring.

use bytes::Bytes;

use super::base::BaseError;
use super::codec;
use super::key::{Key, tag};
use super::row::{LiveState, Row};
use crate::domain::{NodeGroup, RunId, Timestamp};

/// A run or schedule that was in flight when the snapshot was taken, or has become due since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overdue {
    /// For a schedule, the id that stands for the whole job.
    pub run: RunId,
    pub node_group: NodeGroup,
    pub due: Timestamp,
    pub was: Was,
}

/// The state at the time of the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Was {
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
        if !matches!(key.first(), Some(&(tag::LIVE | tag::PERIODIC))) {
            return Ok(None);
        }
        let wrong = |problem: String| BaseError::Corrupt { key: format!("{key:02x?}"), problem };
        let row = codec::decode_row(Bytes::copy_from_slice(row)).map_err(|error| wrong(error.to_string()))?;
        Ok(match (Key::from_bytes(key), row) {
            (Some(Key::Live(run)), Row::Live(live)) => {
                let was = match live.state {
                    LiveState::Executing { .. } => Some(Was::Executing),
                    LiveState::Ready { .. } => Some(Was::Ready),
                    LiveState::Waiting { until } => Some(Was::Waiting).filter(|_| until <= now),
                    LiveState::Suspended { .. } => None,
                };
                was.map(|was| Overdue { run, node_group: live.node_group.clone(), due: live.due, was })
            }
            (Some(Key::Periodic(job)), Row::Periodic(row)) => {
                let (run, node_group) = (RunId::of_whole(job), row.node_group.clone());
                let due = row.next_instant().filter(|next| *next <= now);
                due.map(|due| Overdue { run, node_group, due, was: Was::Scheduled })
            }
            _ => return Err(wrong("the row belongs to a different table than its key".into())),
        })
    }
}
