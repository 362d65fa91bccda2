//! The cached hashes of the other members' admin secrets. `jobtracker::auth::member_secrets` fetches them.

use std::collections::BTreeMap;
use std::time::Duration;

use raftsman_state_machine::schema::token::SecretHash;
use raftsman_storage::NodeId;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

/// Enough for a fetch that is in flight and the one after it.
const WAIT_MAX: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(crate) struct MemberSecrets {
    pub(crate) cache: watch::Sender<Cache>,
    pub(crate) wanted: Notify,
}

#[derive(Debug, Default)]
pub(crate) struct Cache {
    /// When the last completed fetch began.
    pub(crate) fetched: Option<Instant>,
    pub(crate) hashes: BTreeMap<NodeId, SecretHash>,
}

impl MemberSecrets {
    pub(crate) fn find(&self, matches: impl Fn(&SecretHash) -> bool) -> Option<SecretHash> {
        self.cache.borrow().hashes.values().copied().find(matches)
    }

    /// Waits for a fetch that begins after this call.
    pub(crate) async fn refresh(&self) {
        let (asked, mut cache) = (Instant::now(), self.cache.subscribe());
        self.wanted.notify_one();
        // After a timeout the caller is rejected like any other with an unknown secret.
        let _ = timeout(WAIT_MAX, cache.wait_for(|cache| cache.fetched >= Some(asked))).await;
    }
}
