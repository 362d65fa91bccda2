//! The hashes of the other members' `admin-token` secrets, so that the secret of any member is accepted on every node.
//!
//! A secret changes with each start of its node and is not in the log. The hashes are fetched over the peer port: on demand when
//! an unknown secret is presented, and periodically once one has been accepted. One task does all fetching, so unauthenticated
//! callers cannot multiply the traffic between nodes.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::JobTracker;
use crate::node_state::member_secrets::{Cache, MemberSecrets};

/// How long a member may take to respond.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
/// The rate limit for fetching on demand.
const FETCH_PAUSE_MIN: Duration = Duration::from_millis(100);
/// How soon the secret of a restarted or removed member stops working.
const REFRESH_EVERY: Duration = Duration::from_millis(500);

/// Runs until the node stops.
pub(crate) async fn keep_current(tracker: JobTracker) {
    let callers = tracker.auth();
    let secrets = &callers.member_secrets;
    let forever = async {
        loop {
            let is_wanted = timeout(REFRESH_EVERY, secrets.wanted.notified()).await.is_ok();
            if is_wanted || callers.used.has_member_secret() {
                fetch(&tracker, secrets).await;
                sleep(FETCH_PAUSE_MIN).await;
            } else {
                // Hashes that are no longer refreshed must not be trusted later.
                secrets.cache.send_modify(|cache| cache.hashes.clear());
            }
        }
    };
    let _: Option<()> = tracker.stopping().run_until_cancelled(forever).await;
}

/// Fetches the hashes from all other members. A member that does not respond keeps its last known hash.
async fn fetch(tracker: &JobTracker, secrets: &MemberSecrets) {
    let (began, metrics) = (Instant::now(), tracker.raft().metrics());
    let others = metrics.voters.iter().chain(&metrics.learners).filter(|member| member.id != metrics.id);
    let fetches = others.map(|member| async move {
        (member.id, tracker.raft().admin_secret_hash(member, FETCH_TIMEOUT).await)
    });
    let fetched = join_all(fetches.collect::<Vec<_>>()).await;
    secrets.cache.send_modify(|cache| {
        let current = fetched
            .into_iter()
            .filter_map(|(id, hash)| Some((id, hash.unwrap_or_else(|_| cache.hashes.get(&id).copied())?)));
        *cache = Cache { fetched: Some(began), hashes: current.collect() };
    });
}
