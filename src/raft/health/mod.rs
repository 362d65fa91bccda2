//! Judges whether this node is fit to lead, from its disk, its progress and its connections to the other voters.
//!
//! openraft's main loop waits for the disk whenever it saves a vote or the log's queue is full, so nothing here calls into it.
//! These judgements only decide when an election starts, and cannot affect safety. See `docs/decisions/consensus.md`.

mod candidacy;
mod disk;
mod fitness;
mod snapshot_failures;
pub(super) mod stall;
mod voters;
mod watchdog;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_storage::{Latency, LogId, LogStore, NodeId, StateLatency, Vote, VoteStatus};
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior};

pub use self::disk::DiskHealth;
pub use self::fitness::{Fitness, Space};
pub(super) use self::snapshot_failures::CANNOT_RECEIVE;
use self::snapshot_failures::SnapshotFailures;
use self::voters::Voters;
pub(super) use self::voters::majority_delay;
use self::watchdog::Watchdog;
use super::config::RaftConfig;
use super::leader_contact::LeaderContact;

/// Why a node with a hanging log gets no entries.
pub(super) const LOG_HUNG: &str = "its disk does not respond";
/// One delay counts as much longer than another from this factor. An election alone blocks a node for up to three syncs.
pub(super) const MUCH_LONGER: u32 = 4;

/// What this node knows about its own disk, the other voters and the leader.
#[derive(Debug)]
pub(crate) struct Health {
    me: NodeId,
    pub(crate) config: RaftConfig,
    started: Instant,
    /// A shutdown has begun; consensus continues while calls drain.
    pub(crate) is_stopping: AtomicBool,
    /// When this node last learned of a leadership transfer.
    last_transfer: Mutex<Option<Instant>>,
    /// When this node last learned of a transfer for lack of disk space.
    pub(crate) last_transfer_for_space: Mutex<Option<Instant>>,
    /// Set while this node hands over for lack of space, as opposed to on request.
    pub(crate) is_transferring_for_space: AtomicBool,
    pub(crate) space: Mutex<Space>,
    pub(crate) watchdog: Watchdog,
    pub(crate) snapshots: SnapshotFailures,
    /// Set once Raft has started.
    pub(crate) applied: OnceLock<watch::Receiver<Option<LogId>>>,
    log: Arc<Latency>,
    state: Arc<StateLatency>,
    pub(crate) vote: watch::Receiver<VoteStatus>,
    pub(crate) voters: Mutex<Voters>,
    pub(crate) contact: LeaderContact,
    /// How long this node has been stalled as the leader. Its heartbeats carry the value.
    own_stall: Mutex<Duration>,
    /// The term and the stall that the leader's last heartbeat carried.
    pub(crate) leader_stall: watch::Sender<(u64, Duration)>,
    /// The highest term that is known to have had a leader.
    pub(crate) elected_term: watch::Sender<u64>,
}

impl Health {
    pub(crate) fn new(me: NodeId, config: RaftConfig, log: &LogStore, state: Arc<StateLatency>) -> Health {
        Health {
            me,
            config,
            started: Instant::now(),
            is_stopping: AtomicBool::new(false),
            last_transfer: Mutex::default(),
            last_transfer_for_space: Mutex::default(),
            is_transferring_for_space: AtomicBool::new(false),
            space: Mutex::default(),
            watchdog: Watchdog::default(),
            snapshots: SnapshotFailures::default(),
            applied: OnceLock::new(),
            log: log.latency(),
            state,
            vote: log.watch_vote(),
            voters: Mutex::default(),
            contact: LeaderContact::default(),
            own_stall: Mutex::default(),
            leader_stall: watch::Sender::default(),
            elected_term: watch::Sender::default(),
        }
    }

    /// Returns a timer that fires at once, and then at each multiple of `period` since this node started. All periodic checks thus
    /// share their wake-ups, which are most of an idle node's CPU time.
    pub(crate) fn ticker(&self, period: Duration) -> Interval {
        let mut ticker = tokio::time::interval_at(self.started, period);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Skip);
        ticker
    }

    pub(crate) fn applied(&self) -> u64 {
        self.applied.get().and_then(|applied| *applied.borrow()).map_or(0, |applied| applied.index)
    }

    /// Returns this node's latest vote, which may not be durable yet.
    pub(crate) fn latest_vote(&self) -> Vote {
        self.vote.borrow().latest.unwrap_or_else(|| Vote::new(0, self.me))
    }

    pub(crate) fn record_elected_term(&self, term: u64) {
        self.elected_term.send_if_modified(|known| std::mem::replace(known, term.max(*known)) < term);
    }

    /// Returns whether `term` is over. openraft's metrics show that only after the disk has stored the next term.
    pub(crate) fn has_term_ended(&self, term: u64) -> bool {
        self.latest_vote().leader_id.term > term || *self.elected_term.borrow() > term
    }
}

/// Converts a duration for the peer protocol.
pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
