//! Detects stalls of the host with one canary thread per core, which sleeps briefly and measures how late it
//! wakes up. During a stall every process is late, so the delays and timeouts in the history reflect the host
//! and not Raftsman.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

const IDLE_SLEEP: Duration = Duration::from_millis(10);
/// A wake-up that is later than this counts as a stall.
const LATE: Duration = Duration::from_millis(250);

/// The canary threads. They run until this value is dropped.
#[derive(Debug)]
pub(crate) struct StallDetector {
    over: Arc<AtomicBool>,
    stalled_ms: Vec<Arc<AtomicU64>>,
}

impl StallDetector {
    /// # Errors
    /// If a thread cannot be started.
    pub(crate) fn start() -> anyhow::Result<StallDetector> {
        let over = Arc::new(AtomicBool::new(false));
        let mut stalled_ms = Vec::new();
        for _ in 0..std::thread::available_parallelism()?.get() {
            let (over, stalled) = (Arc::clone(&over), Arc::new(AtomicU64::new(0)));
            stalled_ms.push(Arc::clone(&stalled));
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
            let start = move || runtime.block_on(one(&over, &stalled));
            std::thread::Builder::new().name("canary".into()).spawn(start)?;
        }
        Ok(StallDetector { over, stalled_ms })
    }

    /// Returns the total stall time of the thread that stalled the most.
    pub(crate) fn stalled_ms(&self) -> u64 {
        self.stalled_ms.iter().map(|stalled| stalled.load(Ordering::Relaxed)).max().unwrap_or(0)
    }
}

impl Drop for StallDetector {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
    }
}

async fn one(over: &AtomicBool, stalled_ms: &AtomicU64) {
    while !over.load(Ordering::Relaxed) {
        let asleep = Instant::now();
        sleep(IDLE_SLEEP).await;
        let late = asleep.elapsed().saturating_sub(IDLE_SLEEP);
        if late > LATE {
            stalled_ms.fetch_add(u64::try_from(late.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
        }
    }
}
