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
    /// The name of the pending wait with the earliest deadline.
    current_wait: String,
    /// The names in the last request for waits. The losers of an earlier `receive_any` are pending too, but take no signal.
    awaited: Vec<String>,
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
        let run = &mut *self.run();
        let pending =
            || run.checkpoints.values().filter(|wait| wait.pending && run.awaited.contains(&wait.name));
        let signalled = run.inbox.iter().find_map(|(name, _)| pending().find(|wait| wait.signal == *name));
        let first = signalled.or_else(|| pending().find(|wait| wait.name == run.current_wait));
        if let Some(mut wait) = first.cloned() {
            deliver(&mut run.inbox, &mut wait);
            (wait.timed_out, wait.pending) = (wait.pending && wait.kind() == Kind::Signal, false);
            run.store(wait);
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
        mut request: pb::WriteCheckpointRequest,
    ) -> Result<pb::WriteCheckpointResponse, LinkError> {
        let run = &mut *self.run();
        if !matches!(
            request.operation,
            Some(Operation::Result(_) | Operation::Cursor(_) | Operation::AtMostOnce(_))
        ) {
            run.awaited =
                request.concurrent_waits.iter().chain([&request]).map(|wait| wait.name.clone()).collect();
        }
        if request.keep_running || !request.concurrent_waits.is_empty() {
            let mut waits = std::mem::take(&mut request.concurrent_waits);
            waits.insert(0, request);
            return Ok(pb::WriteCheckpointResponse { compared_waits: true, ..run.first_of(waits)? });
        }
        run.write(request)
    }

    fn run(&self) -> MutexGuard<'_, Run> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Run {
    /// Begins concurrent waits, and ends the one with the oldest signal. Otherwise the shortest one becomes the current wait.
    fn first_of(
        &mut self,
        mut waits: Vec<pb::WriteCheckpointRequest>,
    ) -> Result<pb::WriteCheckpointResponse, LinkError> {
        waits.sort_by_key(|wait| {
            let (unread, time) = match &wait.operation {
                Some(Operation::Receive(it)) => {
                    (self.inbox.iter().position(|(name, _)| *name == it.signal), it.timeout)
                }
                Some(Operation::Wait(time) | Operation::Snooze(time)) => (None, Some(*time)),
                _ => (None, Some(prost_types::Duration::default())),
            };
            (unread.unwrap_or(usize::MAX), time.map_or(i64::MAX, |time| time.seconds))
        });
        let first = waits.remove(0);
        for wait in &waits {
            let (kind, signal) = match &wait.operation {
                Some(Operation::Receive(it)) => (Kind::Signal, it.signal.clone()),
                Some(Operation::Snooze(_)) => continue,
                _ => (Kind::Wait, String::new()),
            };
            let new = pb::Checkpoint {
                name: wait.name.clone(),
                kind: kind.into(),
                signal,
                pending: true,
                ..Default::default()
            };
            self.checkpoints.entry(wait.name.clone()).or_insert(new);
        }
        self.write(first)
    }

    /// Stores a checkpoint. A wait that has ended precedes the pending ones.
    fn store(&mut self, mut checkpoint: pb::Checkpoint) {
        checkpoint.preceded_by = self.checkpoints.remove(&checkpoint.name).unwrap_or_default().preceded_by;
        if checkpoint.pending {
            self.current_wait.clone_from(&checkpoint.name);
        } else if matches!(checkpoint.kind(), Kind::Wait | Kind::Signal) {
            for other in self.checkpoints.values_mut().filter(|other| other.pending) {
                other.preceded_by.clone_from(&checkpoint.name);
            }
        }
        self.checkpoints.insert(checkpoint.name.clone(), checkpoint);
    }

    fn write(
        &mut self,
        request: pb::WriteCheckpointRequest,
    ) -> Result<pb::WriteCheckpointResponse, LinkError> {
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
            Operation::Snooze(_) => return self.park(),
            Operation::AtMostOnce(_) => {
                self.is_marked = true;
                return Ok(pb::WriteCheckpointResponse::default());
            }
        };
        deliver(&mut self.inbox, &mut checkpoint);
        let response = if checkpoint.pending { self.park()? } else { pb::WriteCheckpointResponse::default() };
        self.store(checkpoint.clone());
        Ok(pb::WriteCheckpointResponse { checkpoint: Some(checkpoint), ..response })
    }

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
