//! The commands that write checkpoints and send signals.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{ExecutionId, Millis, Timestamp};
use serde::{Deserialize, Serialize};

use super::CheckpointRow;
use crate::schema::command::{JobRef, RequestKey};

/// Writes a checkpoint for a current execution. The command is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteCheckpoint {
    pub execution: ExecutionId,
    /// Empty for a snooze and for the at-most-once mark.
    pub name: String,
    pub operation: CheckpointOperation,
    /// The completed and the total units of work.
    pub progress: Option<(u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckpointOperation {
    Result(Bytes),
    Cursor { value: Bytes, sequence: u64 },
    Wait(Millis),
    WaitUntil(Timestamp),
    Receive { signal: String, timeout: Millis },
    Snooze(Millis),
    AtMostOnce,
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
