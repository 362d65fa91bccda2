//! The record of the outbox rows that have become jobs, which makes each row exactly one submit.
//!
//! ```text
//! unknown ----Submit----> Submitted --ConfirmOutbox--> Deleted --Expire, after request_window--> unknown
//!                             ^-----------Submit----------'
//! ```
//!
//! The id of a submitted row never expires, because the row may be in its table for as long as the database is unreachable.

use std::fmt;

use raftsman_domain::{OutboxName, Timestamp};
use serde::{Deserialize, Serialize};

/// Identifies a row among all outboxes. Neither part is enough: a restored database uses sequence numbers again, and an
/// application may overwrite the random id with a constant. The sequence number is first, so that new keys are adjacent.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OutboxRowId {
    pub sequence: u64,
    pub random: [u8; 16],
}

impl OutboxRowId {
    pub(crate) const MAX: OutboxRowId = OutboxRowId { sequence: u64::MAX, random: [u8::MAX; 16] };
}

impl fmt::Display for OutboxRowId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:032x}", self.sequence, u128::from_be_bytes(self.random))
    }
}

impl fmt::Debug for OutboxRowId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// What the cluster knows about a row whose job it has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OutboxRowState {
    /// The row may still be in the table of this outbox.
    Submitted(OutboxName),
    /// The time at which the deletion was confirmed.
    Deleted(Timestamp),
}

impl OutboxRowState {
    /// The time under which the age index lists the row.
    pub(crate) fn age_key(&self) -> Timestamp {
        match self {
            OutboxRowState::Submitted(_) => Timestamp::MAX,
            OutboxRowState::Deleted(at) => *at,
        }
    }
}

/// The outbox rows of a `Submit`. The job of a row that is already recorded is left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxRows {
    pub outbox: OutboxName,
    /// The row of each job.
    pub rows: Vec<OutboxRowId>,
}

/// Records that the database has deleted these rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmOutbox {
    pub rows: Vec<OutboxRowId>,
}
