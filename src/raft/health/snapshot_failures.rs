//! Remembers snapshots that their receiver could not store: the cause on the receiver, and the backoff on the sender.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_storage::NodeId;

/// The start of the receiver's error message. The sender recognises the failure by it.
pub(crate) const CANNOT_RECEIVE: &str = "cannot receive the snapshot";
const BACKOFF_MIN: Duration = Duration::from_secs(1);
/// Well below the default `raft.repair_timeout`, after which a damaged node stops waiting for its snapshot.
const BACKOFF_MAX: Duration = Duration::from_secs(16);

#[derive(Debug, Default)]
pub(crate) struct SnapshotFailures {
    /// The last index of the snapshot that this node could not store, and the error.
    received: Mutex<Option<(u64, String)>>,
    backoffs: Mutex<BTreeMap<NodeId, Duration>>,
}

impl SnapshotFailures {
    pub(crate) fn record_receive_error(&self, index: u64, error: &str) {
        *self.received.lock() = Some((index, error.to_owned()));
    }

    /// Returns the last error, until this node has caught up with that snapshot.
    pub(super) fn receive_error(&self, applied: u64) -> Option<String> {
        self.received.lock().as_ref().filter(|(index, _)| applied < *index).map(|(_, error)| error.clone())
    }

    pub(crate) fn next_backoff(&self, receiver: NodeId) -> Duration {
        let double = |backoff: &mut Duration| *backoff = BACKOFF_MAX.min(2 * *backoff);
        *self.backoffs.lock().entry(receiver).and_modify(double).or_insert(BACKOFF_MIN)
    }

    pub(crate) fn reset_backoff(&self, receiver: NodeId) {
        self.backoffs.lock().remove(&receiver);
    }
}
