//! What the handlers that run work need from a JobTracker. A dry run and the generated tests put something else in its place.

use futures_util::future::BoxFuture;
use raftsman_domain::Timestamp;
use raftsman_jobtracker::{Committed, JobTracker};
use raftsman_protocol::{Reason, RpcError};
use raftsman_state_machine::{BaseError, Envelope, Rows, StateMachine};
use tonic::Status;

use super::handler_support::{DEADLINE, command_error, linearize_within, storage_error};

/// The replicated state, and the way to change it.
pub(crate) trait Backend: Sync {
    fn now(&self) -> Timestamp;
    fn term(&self) -> u64;
    fn is_leader(&self) -> bool;
    fn is_being_created(&self) -> bool;
    /// Calls `read` once, while no entry is applied.
    fn lock(&self, cost: ReadCost, read: &mut dyn FnMut(&StateMachine));
    /// Calls `read` once, without blocking writers.
    fn snapshot<'a>(&'a self, read: SnapshotReader<'a>) -> BoxFuture<'a, ()>;
    /// Waits until this node has applied the entry at `index` or, without one, all committed entries.
    fn catch_up(&self, index: Option<u64>) -> BoxFuture<'_, Result<(), Status>>;
    fn commit(&self, envelope: Envelope) -> BoxFuture<'_, Result<Committed, Status>>;
}

pub(crate) type SnapshotReader<'a> = Box<dyn FnOnce(&Rows<'_>) + Send + 'a>;

#[derive(Clone, Copy, Debug)]
pub(crate) enum ReadCost {
    Memory,
    /// The read may wait for the disk, so other tasks move to another thread.
    Disk,
}

impl dyn Backend + '_ {
    /// See [`JobTracker::with_state`].
    pub(crate) fn with_state<T>(&self, read: impl FnOnce(&StateMachine) -> T) -> T {
        self.locked(ReadCost::Memory, read)
    }

    /// See [`JobTracker::read`].
    pub(crate) fn read<T>(&self, read: impl FnOnce(&StateMachine) -> T) -> T {
        self.locked(ReadCost::Disk, read)
    }

    fn locked<T>(&self, cost: ReadCost, read: impl FnOnce(&StateMachine) -> T) -> T {
        let (mut read, mut result) = (Some(read), None);
        self.lock(cost, &mut |machine| result = read.take().map(|read| read(machine)));
        result.expect("the reader is called once")
    }
}

/// Makes a linearizable read of any number of rows.
pub(crate) async fn read_snapshot<T: Send>(
    backend: &dyn Backend,
    read: impl FnOnce(&Rows<'_>) -> Result<T, BaseError> + Send,
) -> Result<T, Status> {
    backend.catch_up(None).await?;
    let mut result = None;
    backend.snapshot(Box::new(|rows| result = Some(read(rows)))).await;
    result.expect("the reader is called once").map_err(|error| storage_error(&error))
}

impl Backend for JobTracker {
    fn now(&self) -> Timestamp {
        JobTracker::now(self)
    }

    fn term(&self) -> u64 {
        self.leadership().borrow().term
    }

    fn is_leader(&self) -> bool {
        self.leader().is_some()
    }

    fn is_being_created(&self) -> bool {
        self.creation().is_pending()
    }

    fn lock(&self, cost: ReadCost, read: &mut dyn FnMut(&StateMachine)) {
        match cost {
            ReadCost::Memory => self.with_state(read),
            ReadCost::Disk => self.read(read),
        }
    }

    fn snapshot<'a>(&'a self, read: SnapshotReader<'a>) -> BoxFuture<'a, ()> {
        Box::pin(self.read_rows(|_| (), |rows, ()| read(rows)))
    }

    fn catch_up(&self, index: Option<u64>) -> BoxFuture<'_, Result<(), Status>> {
        Box::pin(async move {
            let Some(index) = index else { return linearize_within(self, DEADLINE).await.map(drop) };
            let applied = self.raft().wait_applied(index, DEADLINE).await;
            applied
                .map(drop)
                .map_err(|error| RpcError::unknown(Reason::OutcomeUnknown, error.to_string()).into())
        })
    }

    fn commit(&self, envelope: Envelope) -> BoxFuture<'_, Result<Committed, Status>> {
        Box::pin(async move {
            self.command(envelope.command.admission_queue(), envelope, DEADLINE)
                .await
                .map_err(|error| command_error(error).into())
        })
    }
}
