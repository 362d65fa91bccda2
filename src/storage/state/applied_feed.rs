//! Broadcasts applied entries to subscribers. Without subscribers, it costs only one check of the subscriber
//! count per entry.

use std::sync::Arc;

use raftsman_domain::RunId;
use raftsman_state_machine::{Effect, LogEntry, Reply};
use tokio::sync::broadcast;

use super::super::types::{Applied, Entry, LogId, Payload};

/// The number of entries buffered for the slowest subscriber. A subscriber can read missed entries from the
/// log, but without their outcomes.
const BUFFERED_ENTRIES_MAX: usize = 1024;

/// A log entry that has been applied.
#[derive(Clone, Debug)]
pub struct AppliedEntry {
    pub log_id: LogId,
    /// `None` for Raft's own entries (blank and membership entries).
    pub entry: Option<Arc<LogEntry>>,
    /// `None` if the entry was read from the log instead of being received live.
    pub outcome: Option<AppliedOutcome>,
}

/// The result of applying an entry.
#[derive(Clone, Debug)]
pub struct AppliedOutcome {
    /// The digest of the tables after the entry.
    pub digest: u64,
    /// One reply per command, in command order.
    pub replies: Arc<[Reply]>,
    /// The runs that reached a final state through this entry.
    pub ended: Arc<[RunId]>,
}

#[derive(Debug)]
pub(super) struct AppliedFeed {
    sender: broadcast::Sender<AppliedEntry>,
}

impl AppliedFeed {
    pub(super) fn new() -> AppliedFeed {
        AppliedFeed { sender: broadcast::channel(BUFFERED_ENTRIES_MAX).0 }
    }

    pub(super) fn subscribe(&self) -> broadcast::Receiver<AppliedEntry> {
        self.sender.subscribe()
    }

    /// Sends the entry to the subscribers. `digest` is called only if there are any.
    pub(super) fn publish(&self, entry: &Entry, applied: &Applied, digest: impl FnOnce() -> u64) {
        if self.sender.receiver_count() == 0 {
            return;
        }
        let ended = applied.effects.iter().filter_map(|effect| match effect {
            Effect::Finished(run) if !run.is_whole() => Some(*run),
            _ => None,
        });
        let (replies, ended) = (applied.replies.clone().into(), ended.collect());
        let outcome = AppliedOutcome { digest: digest(), replies, ended };
        // The last subscriber may have been dropped in the meantime.
        let _ = self.sender.send(AppliedEntry { outcome: Some(outcome), ..AppliedEntry::from(entry) });
    }
}

impl From<&Entry> for AppliedEntry {
    fn from(entry: &Entry) -> AppliedEntry {
        let log_entry = match &entry.payload {
            Payload::Normal(proposal) => Some(Arc::clone(proposal.entry())),
            Payload::Blank | Payload::Membership(_) => None,
        };
        AppliedEntry { log_id: entry.log_id, entry: log_entry, outcome: None }
    }
}
