//! Detects a leader that still sends heartbeats but makes no progress, while this node could.
//!
//! The follower decides, because the leader may not reach the nodes that would form the new majority. If no follower can do much
//! better, as when all disks are slow, the leader stays.

use std::time::Duration;

use super::FastFailover;
use crate::health::{MUCH_LONGER, majority_delay};
use crate::leadership::Leader;

impl FastFailover {
    /// Returns when the leader reports a stall that is much longer than this node would have to expect.
    pub(super) async fn wait_for_stall(&self, leader: &Leader) {
        let mut reports = self.health.leader_stall.subscribe();
        let stall_in =
            |(term, stall): &(u64, Duration)| if *term == leader.term { *stall } else { Duration::ZERO };
        loop {
            let first =
                reports.wait_for(|report| !stall_in(report).is_zero()).await.map(|report| stall_in(&report));
            let first = first.expect("self keeps the sender alive");
            // The report may be outdated, as after this node was paused. Later heartbeats must confirm it.
            let (expected, ()) = tokio::join!(self.expected_delay(), tokio::time::sleep(self.timeout));
            let stall = stall_in(&reports.borrow());
            if stall > first && stall > expected.saturating_mul(MUCH_LONGER) {
                return;
            }
        }
    }

    /// Returns how long this node might wait for its disk, its loop and a majority if it were the leader. The current leader counts as a
    /// voter, because its log may work although it cannot apply entries.
    async fn expected_delay(&self) -> Duration {
        if self.health.has_one_way_links() {
            return Duration::MAX;
        }
        let responses = self.poll_voters(None, self.timeout).await;
        let own = self.health.disk_peak();
        let membership = self.core.metrics().membership_config;
        let majority = majority_delay(membership.membership().get_joint_config(), |id| {
            match responses.get(&id).filter(|response| !response.cannot_vote) {
                _ if id == self.me() => own,
                Some(response) => Duration::from_millis(response.disk.unwrap_or_default().log_peak_ms),
                None => Duration::MAX,
            }
        });
        own.max(majority).max(self.health.expected_loop_delay())
    }
}
