//! A simplified model of consensus: one list of committed entries, three replicas that apply it at their own
//! pace, and three wall clocks of which a minority may be wrong.
//!
//! It checks that all replicas produce the same replies, effects and digest at the same index, including
//! during replay. `leader` proposes the entries and decides when they are committed.

use raftsman_domain::{Millis, Timestamp};
use raftsman_state_machine::{Applied, LogEntry};

use super::replica::Replica;

pub(super) const NODES: usize = 3;

/// A committed entry. A new leader's first entry is blank.
#[derive(Debug)]
pub(super) struct CommittedEntry {
    pub(super) entry: Option<LogEntry>,
    /// The result and the digest of the first replica that applied the entry.
    pub(super) applied: Option<(Applied, u64)>,
}

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) log: Vec<CommittedEntry>,
    pub(super) replicas: [Replica; NODES],
    /// The error of each node's wall clock in milliseconds.
    pub(super) offsets: [i64; NODES],
    /// The latest cluster time that a leader has used.
    latest_time: Timestamp,
}

impl Cluster {
    pub(super) fn new() -> Cluster {
        let replicas = std::array::from_fn(|_| Replica::new());
        Cluster { log: Vec::new(), replicas, offsets: [0; NODES], latest_time: Timestamp::ZERO }
    }

    /// Returns the cluster time: the latest time that a majority of the clocks have reached. It never
    /// decreases.
    pub(super) fn time(&mut self, true_time: Timestamp) -> Timestamp {
        let mut shown = self.offsets;
        shown.sort_unstable();
        let median = shown[NODES / 2];
        let off = Millis::new(median.unsigned_abs());
        let time = if median < 0 { true_time - off } else { true_time + off };
        self.latest_time = self.latest_time.max(time);
        self.latest_time
    }

    /// Returns a log entry, or `None` if it is blank.
    pub(super) fn entry(&self, index: u64) -> Option<&LogEntry> {
        let at = usize::try_from(index - 1).expect("a short log");
        self.log.get(at).and_then(|logged| logged.entry.as_ref())
    }

    pub(super) fn commit(&mut self, entry: Option<LogEntry>) -> u64 {
        self.log.push(CommittedEntry { entry, applied: None });
        self.log.len() as u64
    }

    pub(super) fn committed(&self) -> u64 {
        self.log.len() as u64
    }

    /// Applies a node's next entry. Returns the entry's index and whether this node is the first to apply it.
    ///
    /// # Errors
    /// Fails if the result differs from another replica's.
    pub(super) fn apply_next(&mut self, node: usize) -> Result<Option<(u64, bool)>, String> {
        let mut machine = self.replicas[node].machine.write();
        let index = machine.applied_index() + 1;
        let Some(logged) = usize::try_from(index - 1).ok().and_then(|at| self.log.get_mut(at)) else {
            return Ok(None);
        };
        let applied = match &logged.entry {
            Some(entry) => machine.apply(index, entry).expect("a disk in memory does not fail"),
            None => {
                machine.skip(index);
                Applied { index, ..Applied::default() }
            }
        };
        let digest = machine.digest();
        match &logged.applied {
            None => {
                logged.applied = Some((applied, digest));
                Ok(Some((index, true)))
            }
            Some((first, same)) if *first == applied && *same == digest => Ok(Some((index, false))),
            Some((first, _)) => Err(format!(
                "replicas differ at {index}: node {node} produced {applied:?} and another \
                 produced {first:?}, or their digests differ"
            )),
        }
    }

    pub(super) fn applied(&self, index: u64) -> &Applied {
        let at = usize::try_from(index - 1).expect("a short log");
        &self.log[at].applied.as_ref().expect("a replica has applied the entry").0
    }
}
