//! Counts rejected connections and requests, and rate-limits their log lines.
//!
//! Each combination of source and reason is logged at most once a minute. Failed TLS handshakes are logged
//! separately for a few different causes.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The minimum time between log lines for the same source and reason.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of tracked sources. Rejections from further sources are counted but not logged.
const SOURCES_MAX: usize = 256;
/// The maximum number of handshake failure causes logged per source. With more than one, an operator who
/// fixes one cause sees the next immediately.
const CAUSES_MAX: usize = 4;
/// The reason for a failed TLS handshake.
pub const HANDSHAKE: &str = "handshake";

/// The counts and the rate-limited log of the connections and requests that this process rejected.
#[derive(Debug, Default)]
pub struct RejectionLog(Mutex<LogState>);

#[derive(Debug, Default)]
struct LogState {
    counts: BTreeMap<&'static str, u64>,
    logged: BTreeMap<RejectionKey, LastLogged>,
}

/// The source address, the reason, and the cause if the reason can have several.
type RejectionKey = (Option<IpAddr>, &'static str, String);

#[derive(Debug)]
struct LastLogged {
    at: Instant,
    suppressed: u64,
}

impl RejectionLog {
    /// Counts a rejection and logs it unless it is rate-limited. `reason` is one of a few fixed labels and
    /// `detail` is human-readable.
    pub fn note(&self, from: Option<IpAddr>, reason: &'static str, detail: impl fmt::Display) {
        let cause = if reason == HANDSHAKE { detail.to_string() } else { String::new() };
        if let Some(suppressed) = self.0.lock().record((from, reason, cause), Instant::now()) {
            let from = from.map_or_else(|| "this process".into(), |from| from.to_string());
            raftsman_log::warn!(from, reason, %detail, folded = suppressed, "refused");
        }
    }

    /// Returns the number of rejections for each reason.
    pub fn counts(&self) -> Vec<(&'static str, u64)> {
        self.0.lock().counts.iter().map(|(reason, count)| (*reason, *count)).collect()
    }
}

impl LogState {
    /// Counts a rejection. If it should be logged now, returns the number of rejections suppressed since the
    /// previous log line.
    fn record(&mut self, key: RejectionKey, now: Instant) -> Option<u64> {
        let (from, reason, _) = key;
        *self.counts.entry(reason).or_default() += 1;
        if let Some(logged) = self.logged.get_mut(&key) {
            if now.duration_since(logged.at) < LOG_INTERVAL {
                logged.suppressed += 1;
                return None;
            }
            logged.at = now;
            return Some(std::mem::take(&mut logged.suppressed));
        }
        if self.logged.len() >= SOURCES_MAX {
            self.logged.retain(|_, logged| now.duration_since(logged.at) < LOG_INTERVAL);
        }
        let causes = self
            .logged
            .range((from, reason, String::new())..)
            .take_while(|((of, why, _), _)| (*of, *why) == (from, reason));
        if causes.count() >= CAUSES_MAX || self.logged.len() >= SOURCES_MAX {
            return None;
        }
        self.logged.insert(key, LastLogged { at: now, suppressed: 0 });
        Some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_source_is_logged_once_a_minute_and_cannot_flood_the_log() {
        let (mut state, begin) = (LogState::default(), Instant::now());
        let from = |n: u32| Some(IpAddr::from(std::net::Ipv4Addr::from(n)));
        let mut note =
            |n: u32, reason, cause: &str, now| state.record((from(n), reason, cause.to_owned()), now);
        assert_eq!(note(1, "tls", "", begin), Some(0));
        assert_eq!(note(1, "tls", "", begin), None);
        assert_eq!(note(1, "token", "", begin), Some(0), "a different reason is logged");
        assert_eq!(note(1, "tls", "", begin + LOG_INTERVAL), Some(1));
        let causes = (0..100).filter(|n| note(2, HANDSHAKE, &n.to_string(), begin).is_some()).count();
        assert_eq!(causes, CAUSES_MAX, "different causes are logged up to the limit");
        let logged = (0..10_000).filter(|n| note(*n, "many", "", begin + LOG_INTERVAL).is_some()).count();
        assert!(logged < SOURCES_MAX, "{logged}");
        assert_eq!(state.counts["many"], 10_000);
    }
}
