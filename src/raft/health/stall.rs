//! Measures how long the leader has been unable to make progress.
//!
//! Heartbeats renew the leader's lease even if it cannot commit or apply anything. They therefore carry this time, and
//! `fast_failover::takeover` acts on it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Health;
use crate::core::RaftCore;
use crate::leadership::Leadership;
use crate::status::NodeMetrics;

/// On a disk that is always slow, every sync is a new stall.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

impl Health {
    pub(crate) fn own_stall(&self) -> Duration {
        *self.own_stall.lock()
    }

    /// Records the stall that a heartbeat from the leader of `term` carried.
    pub(crate) fn record_leader_stall(&self, term: u64, stall: Duration) {
        self.leader_stall.send_if_modified(|known| {
            term >= known.0 && std::mem::replace(known, (term, stall)) != (term, stall)
        });
    }

    /// Returns the longest current wait of this leader, and what it waits for.
    fn longest_wait(&self, metrics: &NodeMetrics, leads_for: Duration) -> (Duration, &'static str) {
        let disk = self.disk().stalled_for.max(self.state.install.read().pending);
        let majority = self.voters.lock().time_without_majority(|id| match id == self.me {
            true => Duration::ZERO,
            false => metrics.time_since_ack.get(&id).copied().unwrap_or(leads_for),
        });
        let own = (disk, "its disk").max((self.watchdog.overdue_for(), "its loop"));
        own.max((majority, "a majority of the voters"))
    }

    async fn measure_term(&self, core: &dyn RaftCore) {
        let (elected, mut warned) = (Instant::now(), None::<Instant>);
        let mut ticker = self.ticker(self.config.heartbeat.into());
        loop {
            ticker.tick().await;
            let (wait, cause) =
                self.longest_wait(&NodeMetrics::from_openraft(&core.metrics()), elected.elapsed());
            let stall = if wait > self.config.stall_timeout() { wait } else { Duration::ZERO };
            let is_new = std::mem::replace(&mut *self.own_stall.lock(), stall).is_zero() && !stall.is_zero();
            if is_new && warned.is_none_or(|warned| warned.elapsed() > WARNING_INTERVAL) {
                warned = Some(Instant::now());
                raftsman_log::warn!(
                    "this leader has waited {} ms for {cause}; another node will take over if it can do better",
                    wait.as_millis()
                );
            }
        }
    }
}

/// Updates [`Health::own_stall`] once per heartbeat while this node leads, and runs the watchdog, until Raft stops.
pub(crate) async fn measure(
    health: Arc<Health>,
    core: Arc<dyn RaftCore>,
    mut leadership: watch::Receiver<Leadership>,
    stop: CancellationToken,
) {
    let leads = |seen: &Leadership| seen.leader.as_ref().is_some_and(|leader| leader.id == health.me);
    let measuring = async {
        loop {
            let Ok(term) = leadership.wait_for(leads).await.map(|seen| seen.term) else { return };
            tokio::select! {
                biased;
                _ = leadership.wait_for(|seen| !leads(seen) || seen.term != term) => {}
                () = health.measure_term(&*core) => {}
            }
            *health.own_stall.lock() = Duration::ZERO;
        }
    };
    stop.run_until_cancelled(futures_util::future::join(health.run_watchdog(), measuring)).await;
}
