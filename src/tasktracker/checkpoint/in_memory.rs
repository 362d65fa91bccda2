//! Keeps the checkpoints and signals of one run in memory, for tests of runners. It has no clock.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use pb::CheckpointKind as Kind;
use pb::write_checkpoint_request::Operation;
use raftsman_protocol::pb;

use crate::workflow::LinkError;

/// The checkpoints and signals of a run in a test. Pass it to [`TestJob::checkpoints`](crate::testing::TestJob::checkpoints)
/// for each execution of the run. Clones share their contents. The limits per run are not checked.
#[derive(Clone, Debug, Default)]
pub struct TestCheckpoints(Arc<Mutex<Run>>);

#[derive(Debug, Default)]
struct Run {
    checkpoints: BTreeMap<String, pb::Checkpoint>,
    inbox: Vec<(String, Bytes)>,
    is_parked: bool,
    is_marked: bool,
}

impl TestCheckpoints {
    /// Returns a run without checkpoints or signals.
    pub fn new() -> TestCheckpoints {
        TestCheckpoints::default()
    }

    /// Sends a signal. For a typed runner, the payload is JSON.
    pub fn signal(&self, name: impl Into<String>, payload: impl Into<Bytes>) {
        self.run().inbox.push((name.into(), payload.into()));
    }

    /// Lets the deadline of the current wait pass. A wait for a signal that has not been sent times out.
    pub fn end_wait(&self) {
        let Run { checkpoints, inbox, .. } = &mut *self.run();
        for wait in checkpoints.values_mut() {
            deliver(inbox, wait);
            wait.timed_out |= wait.pending && wait.kind() == Kind::Signal;
            wait.pending = false;
        }
    }

    /// Returns the stored result, cursor or signal payload of this name.
    pub fn value(&self, name: &str) -> Option<Bytes> {
        let run = self.run();
        let finished = run.checkpoints.get(name).filter(|stored| !stored.pending && !stored.timed_out);
        finished.map(|stored| stored.value.clone())
    }

    /// Returns whether the last execution ended with a wait or a snooze.
    pub fn is_parked(&self) -> bool {
        self.run().is_parked
    }

    /// Returns whether the last execution marked the run as at most once.
    pub fn is_at_most_once(&self) -> bool {
        self.run().is_marked
    }

    /// Returns whether the new execution has checkpoints to read.
    pub(crate) fn begin_execution(&self) -> bool {
        let mut run = self.run();
        (run.is_parked, run.is_marked) = (false, false);
        !run.checkpoints.is_empty()
    }

    pub(crate) fn read(&self) -> pb::ReadCheckpointsResponse {
        let checkpoints = self.run().checkpoints.values().cloned().collect();
        pb::ReadCheckpointsResponse { checkpoints, ..Default::default() }
    }

    pub(crate) fn write(
        &self,
        request: pb::WriteCheckpointRequest,
    ) -> Result<pb::WriteCheckpointResponse, LinkError> {
        let run = &mut *self.run();
        let new = |kind: Kind| pb::Checkpoint {
            name: request.name.clone(),
            kind: kind.into(),
            ..Default::default()
        };
        let is_zero = |time| time == prost_types::Duration::default();
        let mut checkpoint = match request.operation.expect("the SDK sets an operation") {
            Operation::Result(result) => pb::Checkpoint { value: result.value, ..new(Kind::Result) },
            Operation::Cursor(pb::SaveCursor { value, sequence }) => {
                pb::Checkpoint { value, sequence, ..new(Kind::Cursor) }
            }
            Operation::Wait(time) => pb::Checkpoint { pending: !is_zero(time), ..new(Kind::Wait) },
            Operation::WaitUntil(_) => pb::Checkpoint { pending: true, ..new(Kind::Wait) },
            Operation::Receive(receive) => {
                pb::Checkpoint { pending: true, signal: receive.signal, ..new(Kind::Signal) }
            }
            Operation::Snooze(_) => return run.park(),
            Operation::AtMostOnce(_) => {
                run.is_marked = true;
                return Ok(pb::WriteCheckpointResponse::default());
            }
        };
        deliver(&mut run.inbox, &mut checkpoint);
        let response = if checkpoint.pending { run.park()? } else { pb::WriteCheckpointResponse::default() };
        run.checkpoints.insert(request.name, checkpoint.clone());
        Ok(pb::WriteCheckpointResponse { checkpoint: Some(checkpoint), ..response })
    }

    fn run(&self) -> MutexGuard<'_, Run> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Run {
    fn park(&mut self) -> Result<pb::WriteCheckpointResponse, LinkError> {
        if self.is_marked {
            return Err(LinkError::Rejected("an at-most-once run cannot wait or snooze".into()));
        }
        self.is_parked = true;
        Ok(pb::WriteCheckpointResponse { park: true, ..Default::default() })
    }
}

/// Finishes a pending wait for a signal with the oldest matching one, if there is any.
fn deliver(inbox: &mut Vec<(String, Bytes)>, wait: &mut pb::Checkpoint) {
    if wait.pending
        && wait.kind() == Kind::Signal
        && let Some(index) = inbox.iter().position(|(name, _)| *name == wait.signal)
    {
        (wait.value, wait.pending) = (inbox.remove(index).1, false);
    }
}
