//! Looks up the host names of all members ahead of need.
//!
//! Followers do not connect to each other until their leader fails. They could not elect another one during an outage of DNS unless
//! the resolver already had an answer for each member.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::JobTracker;

/// How soon a new member is looked up.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often every member is looked up again, so that the last answer is a recent one.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

impl JobTracker {
    /// Keeps the resolver's answers for the members current until this node stops.
    pub(crate) fn start_member_lookups(&self) {
        tokio::spawn(self.stopping().clone().run_until_cancelled_owned(look_up_members(self.clone())));
    }
}

async fn look_up_members(tracker: JobTracker) {
    let (mut looked_up, mut refreshed) = (BTreeSet::new(), Instant::now());
    let mut ticker = tracker.raft().ticker(CHECK_INTERVAL);
    loop {
        ticker.tick().await;
        if refreshed.elapsed() >= REFRESH_INTERVAL {
            looked_up.clear();
            refreshed = Instant::now();
        }
        let metrics = tracker.raft().metrics();
        let members = metrics.voters.into_iter().chain(metrics.learners);
        let client_addresses = members.map(|member| member.node.client_addr);
        for address in client_addresses.chain(tracker.raft().peer_addresses()) {
            if looked_up.insert(address.clone()) {
                let dialer = tracker.dialer().clone();
                // A connection to the member reports a failure.
                tokio::spawn(async move { drop(dialer.resolve(&address).await) });
            }
        }
    }
}
