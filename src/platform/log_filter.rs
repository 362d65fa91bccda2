//! The log filter of this process. It can be overridden temporarily at run time, after which the configured
//! filter is restored.
//!
//! A process has one log, so all nodes in it share the filter. `cli::common::logging` sets the log's destination and
//! format.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing_subscriber::EnvFilter;

/// The maximum length of a filter that is set at run time.
const BYTES_MAX: usize = 1_000;
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

static GLOBAL: OnceLock<Arc<LogFilter>> = OnceLock::new();

/// A log filter that can be overridden at run time.
pub struct LogFilter {
    configured: String,
    /// Installs a filter. Returns false if the subscriber no longer exists.
    reload: Box<dyn Fn(EnvFilter) -> bool + Send + Sync>,
    changed: Mutex<Override>,
}

#[derive(Debug, Default)]
struct Override {
    /// Numbers the overrides, so that the expiry of one does not end a later one.
    number: u64,
    to: Option<(String, Instant)>,
}

/// The current state of the log filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFilterStatus {
    pub filter: String,
    /// The filter that applies without an override.
    pub configured: String,
    /// The time until the override expires, or `None` if there is no override.
    pub remaining: Option<Duration>,
}

impl std::fmt::Debug for LogFilter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogFilter").field("configured", &self.configured).finish_non_exhaustive()
    }
}

impl LogFilter {
    /// Creates the filter. `reload` installs another filter, and returns false if the subscriber no longer
    /// exists.
    pub fn new(
        configured: String,
        reload: impl Fn(EnvFilter) -> bool + Send + Sync + 'static,
    ) -> Arc<LogFilter> {
        Arc::new(LogFilter { configured, reload: Box::new(reload), changed: Mutex::default() })
    }

    /// Registers this as the filter of the process. Only the first call has an effect.
    pub fn install(self: Arc<LogFilter>) {
        let _already_set = GLOBAL.set(self);
    }

    /// Returns the registered filter, or `None` if Raftsman does not manage the log, as when it is used as a
    /// library.
    pub fn global() -> Option<Arc<LogFilter>> {
        GLOBAL.get().cloned()
    }

    /// Validates `filter`. An empty string is valid and means the configured filter.
    ///
    /// # Errors
    /// Returns the reason why the filter is invalid.
    pub fn check(filter: &str) -> Result<(), String> {
        if filter.is_empty() { Ok(()) } else { parse(filter).map(drop) }
    }

    pub fn status(&self) -> LogFilterStatus {
        let changed = self.changed.lock();
        let to = changed.to.as_ref();
        LogFilterStatus {
            filter: to.map_or(&self.configured, |(filter, _)| filter).clone(),
            configured: self.configured.clone(),
            remaining: to.map(|(_, until)| until.saturating_duration_since(Instant::now())),
        }
    }

    /// Overrides the filter for the given duration.
    ///
    /// # Errors
    /// Fails if the filter is invalid or logging is not active.
    pub fn change(self: &Arc<LogFilter>, filter: &str, duration: Duration) -> Result<(), String> {
        let parsed = parse(filter)?;
        let mut changed = self.changed.lock();
        if !(self.reload)(parsed) {
            return Err("logging is not active in this process".into());
        }
        changed.number += 1;
        let (number, until) = (changed.number, Instant::now() + duration);
        changed.to = Some((filter.to_owned(), until));
        drop(changed);
        let own = Arc::clone(self);
        tokio::spawn(async move {
            tokio::time::sleep_until(until).await;
            own.end(Some(number));
        });
        Ok(())
    }

    /// Restores the configured filter.
    pub fn restore(&self) {
        self.end(None);
    }

    /// Ends the override with this number, or any override if `number` is `None`.
    fn end(&self, number: Option<u64>) {
        let mut changed = self.changed.lock();
        if changed.to.is_none() || number.is_some_and(|number| number != changed.number) {
            return;
        }
        changed.to = None;
        (self.reload)(EnvFilter::new(&self.configured));
        drop(changed);
        raftsman_log::info!(filter = self.configured, "restored the configured log filter");
    }
}

/// Parses a filter from a user. A bare word must be a level, because `EnvFilter` would take a typo such as
/// `dbug` for a module name and disable all other logging.
fn parse(filter: &str) -> Result<EnvFilter, String> {
    let wrong = |reason: &str| {
        Err(format!("{filter:?} {reason}; expected a filter such as debug or info,raftsman::raft=debug"))
    };
    if filter.len() > BYTES_MAX {
        return Err(format!("is longer than {BYTES_MAX} bytes"));
    }
    let is_level = |word: &str| LEVELS.contains(&word.trim().to_lowercase().as_str());
    for part in filter.split(',') {
        if !is_level(part.rsplit('=').next().unwrap_or(part)) {
            return wrong("has a part without a level");
        }
    }
    EnvFilter::builder()
        .with_regex(false)
        .parse(filter)
        .or_else(|error| wrong(&format!("is invalid: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a filter that only records the filters that are installed.
    fn log() -> (Arc<LogFilter>, Arc<Mutex<Vec<String>>>) {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&seen);
        let reload = move |filter: EnvFilter| {
            recorded.lock().push(filter.to_string());
            true
        };
        (LogFilter::new("info".into(), reload), seen)
    }

    /// tests/cli/logs.rs checks the actual expiry against the binary.
    #[tokio::test]
    async fn expiry_of_an_override_does_not_end_a_later_one() {
        let (log, seen) = log();
        let hour = Duration::from_secs(3600);
        log.change("debug", hour).unwrap();
        log.change("raftsman::raft=trace", hour).unwrap();
        log.end(Some(1));
        assert_eq!(log.status().filter, "raftsman::raft=trace");
        assert!(log.status().remaining.is_some_and(|duration| duration <= hour));
        log.end(Some(2));
        assert_eq!(
            log.status(),
            LogFilterStatus { filter: "info".into(), configured: "info".into(), remaining: None }
        );
        assert_eq!(*seen.lock(), ["debug", "raftsman::raft=trace", "info"]);
    }

    #[tokio::test]
    async fn restore_is_immediate_and_idempotent() {
        let (log, seen) = log();
        log.restore();
        log.change("warn", Duration::from_secs(60)).unwrap();
        log.restore();
        log.restore();
        assert_eq!(*seen.lock(), ["warn", "info"]);
        assert_eq!(log.status().filter, "info");
    }

    #[test]
    fn bare_word_must_be_a_level() {
        for valid in ["debug", "INFO", "info,openraft=warn", "off", "raftsman::raft=trace,warn"] {
            parse(valid).unwrap_or_else(|error| panic!("{error}"));
        }
        for wrong in ["dbug", "", "raftsman", "info,", "raftsman=loud", "info,[job{run=x}]"] {
            let error = parse(wrong).expect_err(wrong);
            assert!(error.contains("such as debug"), "{error}");
        }
        assert!(parse(&"info,".repeat(300)).is_err());
    }
}
