//! Detects a leader loop that has stopped advancing.
//!
//! The watchdog counts its own ticks instead of reading a clock. It shares the loop's runtime, so the time in which the whole
//! process is paused or gets no CPU does not count against the loop.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Health;

/// For this long after a stall of its own loop, a node expects another one. Work that is slow on every leader then does not keep
/// moving the leadership.
const STALL_REMEMBERED_FOR: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct Watchdog {
    /// The time until the loop's next step is due. It is negative while that step is overdue.
    due_in_ms: AtomicI64,
    last_stall: Mutex<Option<Instant>>,
}

impl Default for Watchdog {
    fn default() -> Watchdog {
        Watchdog { due_in_ms: AtomicI64::new(i64::MAX), last_stall: Mutex::default() }
    }
}

impl Watchdog {
    pub(crate) fn expect_step_within(&self, time: Duration) {
        self.due_in_ms.store(signed_millis(time), Ordering::Relaxed);
    }

    pub(crate) fn overdue_for(&self) -> Duration {
        Duration::from_millis(self.due_in_ms.load(Ordering::Relaxed).min(0).unsigned_abs())
    }
}

impl Health {
    /// Never returns.
    pub(crate) async fn run_watchdog(&self) {
        let tick = Duration::from(self.config.heartbeat);
        let mut ticker = self.ticker(tick);
        loop {
            ticker.tick().await;
            self.watchdog.due_in_ms.fetch_sub(signed_millis(tick), Ordering::Relaxed);
            if self.loop_stall().is_some() {
                *self.watchdog.last_stall.lock() = Some(Instant::now());
            }
        }
    }

    pub(super) fn loop_stall(&self) -> Option<Duration> {
        Some(self.watchdog.overdue_for()).filter(|overdue| *overdue > self.config.stall_timeout())
    }

    /// Returns how long this node might wait for its loop if it were the leader.
    pub(crate) fn expected_loop_delay(&self) -> Duration {
        match *self.watchdog.last_stall.lock() {
            _ if self.loop_stall().is_some() => Duration::MAX,
            Some(at) if at.elapsed() < STALL_REMEMBERED_FOR => self.config.stall_timeout(),
            Some(_) | None => Duration::ZERO,
        }
    }
}

fn signed_millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}
