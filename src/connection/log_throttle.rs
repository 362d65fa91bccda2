//! Limits how often a retry loop logs its failures.

use std::time::Duration;

use tokio::time::Instant;

/// An outage of an hour then takes 120 lines.
const INTERVAL: Duration = Duration::from_secs(30);

/// Allows the first log line, and then one in 30 seconds.
#[derive(Debug, Default)]
pub struct LogThrottle(Option<Instant>);

impl LogThrottle {
    /// Returns whether to log now.
    pub fn allows(&mut self) -> bool {
        let is_due = self.0.is_none_or(|logged_at| logged_at.elapsed() >= INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}
