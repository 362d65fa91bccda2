//! Submits the probe jobs of the liveness mode. The workload alone cannot show progress on slow disks, because
//! its calls time out after a second and its jobs wait behind each other.

use std::sync::Arc;
use std::time::Duration;

use raftsman::protocol::pb;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::clients::logical_client::{Client, NodeChannel, SharedClientState};
use crate::cluster::access::Route;
use crate::generator::spec::{JobBehavior, Kind, job};

const PAUSE: Duration = Duration::from_millis(500);
/// This covers several syncs on the slowest disks.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Submits urgent jobs through each JobTracker for `time`. Join the tasks, so that every call is recorded.
pub(crate) fn start(routes: &[Route], shared: &Arc<SharedClientState>, time: Duration) -> JoinSet<()> {
    let (mut tasks, end) = (JoinSet::new(), Instant::now() + time);
    for route in routes {
        let name = format!("probe-{}", route.node);
        let endpoint = NodeChannel::new(route.clone());
        let client = Client::only(Arc::clone(shared), name.clone(), endpoint);
        let mut client = client.without_retries().with_submit_timeout(SUBMIT_TIMEOUT);
        tasks.spawn(async move {
            for number in (0_u64..).take_while(|_| Instant::now() < end) {
                let probe = job(format!("{name}-{number}"), Kind::Sleep, JobBehavior { ms: 1, failures: 0 });
                client.submit(pb::Job { priority: Some(0), ..probe }).await;
                sleep(PAUSE).await;
            }
        });
    }
    tasks
}
