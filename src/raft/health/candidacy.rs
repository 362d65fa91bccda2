//! Adapts the election timers to the disk, by holding back pre-votes.
//!
//! openraft's timers are fixed, and run while a vote is being synced. On slow disks they would abort every election with the next.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::{Health, MUCH_LONGER};
use crate::pb;

/// After a node has saved a vote, the other voters and then the winner must save theirs. They get this multiple of its own time.
const SAVES_TO_WAIT: u32 = 3;
/// Limits that wait after a save that hung on a disk that is usually quick.
const WAIT_AFTER_STALL_MAX: Duration = Duration::from_secs(10);
/// The consecutive syncs of an election: two by the candidate, two by a voter, one by each to record the winner, one for the first
/// entry, and one that was already running.
const SYNCS_PER_ELECTION: u32 = 8;
/// An impaired node leaves the election to the others for this many maximum election timeouts.
const IMPAIRED_TIMEOUTS: u32 = 5;
/// The same for a node that is unfit but could lead. The timer of a fit node has expired by then.
const UNFIT_TIMEOUTS: u32 = 2;

impl Health {
    /// Returns whether the election in which this node last voted may still be waiting for a disk. The node then neither requests nor
    /// grants a pre-vote. On a healthy disk this takes milliseconds.
    pub(crate) fn is_electing(&self) -> bool {
        let vote = *self.vote.borrow();
        let wait_max = WAIT_AFTER_STALL_MAX.max(SYNCS_PER_ELECTION * self.log.read().typical);
        let is_recent =
            |(ended, took): (Instant, Duration)| ended.elapsed() < wait_max.min(SAVES_TO_WAIT * took);
        vote.is_saving || vote.last_save.is_some_and(is_recent)
    }

    pub(crate) fn record_transfer(&self, request: &pb::TransferLeaderRequest) {
        if request.disk_low {
            *self.last_transfer_for_space.lock() = Some(Instant::now());
        }
        *self.last_transfer.lock() = Some(Instant::now());
    }

    /// Returns whether the target of a leadership transfer may still be saving its vote, which it does before it asks for others.
    fn awaits_transfer(&self) -> bool {
        self.last_transfer.lock().is_some_and(|began| began.elapsed() < MUCH_LONGER * self.expected_sync())
    }

    /// Estimates a sync on another node from this node's disk. A stall here says nothing about the others.
    fn expected_sync(&self) -> Duration {
        self.log.read().peak.min(self.config.stall_timeout())
    }

    /// Returns whether this node would probably stall as the leader.
    pub(crate) fn is_impaired(&self) -> bool {
        self.disk_peak() > self.config.stall_timeout()
            || self.loop_stall().is_some()
            || self.has_one_way_links()
    }

    /// Returns whether this node can call a majority, but no majority can call it.
    pub(crate) fn has_one_way_links(&self) -> bool {
        self.voters.lock().cannot_call(self.me)
    }

    /// Returns whether this node should request pre-votes, now that its election timer has expired.
    pub(crate) fn may_campaign(&self, now: std::time::Instant) -> bool {
        if self.is_stopping.load(Ordering::Relaxed) || self.is_electing() || self.awaits_transfer() {
            return false;
        }
        let timeout = Duration::from(self.config.election_timeout_max);
        // The timer also expires while heartbeats wait behind a write, here or on the leader.
        let silence =
            self.contact.silence_of(self.latest_vote().leader_id.term, now).unwrap_or(Duration::MAX);
        if silence < timeout + self.log.read().typical {
            return false;
        }
        let voted = self.vote.borrow().last_save.map_or(self.started, |(ended, _)| ended);
        let timeouts = match self.fitness(now).problem() {
            _ if self.is_impaired() => IMPAIRED_TIMEOUTS,
            Some(_) => UNFIT_TIMEOUTS,
            None => 0,
        };
        silence.min(voted.elapsed()) >= timeouts * timeout
    }

    /// Returns how long one election may take if the other disks are like this node's.
    pub(crate) fn election_time_max(&self) -> Duration {
        Duration::from(self.config.election_timeout_max) + SYNCS_PER_ELECTION * self.expected_sync()
    }
}
