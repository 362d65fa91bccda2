//! The commands that write checkpoints and send signals.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{ExecutionId, Millis, Timestamp};
use serde::{Deserialize, Serialize};

use super::CheckpointRow;
use crate::schema::command::{JobRef, RequestKey};
use crate::schema::level::{CHECKPOINTS, Rule};

/// Writes a checkpoint for a current execution. The command is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteCheckpoint {
    pub execution: ExecutionId,
    /// Empty for a snooze, the at-most-once mark and concurrent waits.
    pub name: String,
    pub operation: CheckpointOperation,
    /// The completed and the total units of work.
    pub progress: Option<(u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckpointOperation {
    Result(Bytes),
    Cursor {
        value: Bytes,
        sequence: u64,
    },
    Wait(Millis),
    WaitUntil(Timestamp),
    Receive {
        signal: String,
        timeout: Millis,
    },
    Snooze(Millis),
    AtMostOnce,
    /// Begins all of these named waits, and ends the one that was over first. If none is over, the run parks or keeps running.
    FirstOf {
        waits: Vec<(String, WaitOperation)>,
        keep_running: bool,
    },
}

/// The operations that can be concurrent waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitOperation {
    Wait(Millis),
    WaitUntil(Timestamp),
    Receive { signal: String, timeout: Millis },
    Snooze(Millis),
}

impl CheckpointOperation {
    /// Returns `None` unless this is a single wait.
    pub fn into_wait(self) -> Option<WaitOperation> {
        match self {
            Self::Wait(duration) => Some(WaitOperation::Wait(duration)),
            Self::WaitUntil(deadline) => Some(WaitOperation::WaitUntil(deadline)),
            Self::Receive { signal, timeout } => Some(WaitOperation::Receive { signal, timeout }),
            Self::Snooze(delay) => Some(WaitOperation::Snooze(delay)),
            Self::Result(_) | Self::Cursor { .. } | Self::AtMostOnce | Self::FirstOf { .. } => None,
        }
    }

    pub(crate) fn level(&self) -> u32 {
        if matches!(self, Self::FirstOf { .. }) { Rule::WaitsCanBeConcurrent.level() } else { CHECKPOINTS }
    }
}

impl From<WaitOperation> for CheckpointOperation {
    fn from(wait: WaitOperation) -> CheckpointOperation {
        match wait {
            WaitOperation::Wait(duration) => Self::Wait(duration),
            WaitOperation::WaitUntil(deadline) => Self::WaitUntil(deadline),
            WaitOperation::Receive { signal, timeout } => Self::Receive { signal, timeout },
            WaitOperation::Snooze(delay) => Self::Snooze(delay),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointReply {
    pub checkpoint: Option<Arc<CheckpointRow>>,
    /// Whether the execution must end, so that the run can wait.
    pub park: bool,
}

/// Sends a signal to an active run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signal {
    pub request: RequestKey,
    pub job: JobRef,
    /// The number of the run. `None` selects the job's only active run.
    pub number: Option<u64>,
    pub name: String,
    pub payload: Bytes,
}
