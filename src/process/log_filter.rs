//! The log filter of this process. It can be overridden temporarily at run time, after which the configured
//! filter is restored.
//!
//! A process has one log, so all nodes in it share the filter. `cli::logging` sets the log's destination and
//! format.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing_subscriber::EnvFilter;

/// The maximum length of a filter that is set at run time.
const BYTES_MAX: usize = 1_000;
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

static OF_THIS_PROCESS: OnceLock<Arc<LogFilter>> = OnceLock::new();

/// A log filter that can be overridden at run time.
pub struct LogFilter {
    configured: String,
    /// Installs a filter. Returns false if the subscriber no longer exists.
    reload: Box<dyn Fn(EnvFilter) -> bool + Send + Sync>,
    changed: Mutex<Changed>,
}

#[derive(Debug, Default)]
struct Changed {
    /// Numbers the overrides, so that the expiry of one does not end a later one.
    number: u64,
    to: Option<(String, Instant)>,
}

/// The current state of the log filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFilterNow {
    pub filter: String,
    /// The filter that applies without an override.
    pub configured: String,
    /// The time until the override expires, or `None` if there is no override.
    pub stays: Option<Duration>,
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
    pub fn keep(self: Arc<LogFilter>) {
        let _there_is_one = OF_THIS_PROCESS.set(self);
    }

    /// Returns the registered filter, or `None` if Raftsman does not manage the log, as when it is used as a
    /// library.
    pub fn of_this_process() -> Option<Arc<LogFilter>> {
        OF_THIS_PROCESS.get().cloned()
    }

    /// Validates `filter`. An empty string is valid and means the configured filter.
    ///
    /// # Errors
    /// Returns the reason why the filter is invalid.
    pub fn check(filter: &str) -> Result<(), String> {
        if filter.is_empty() { Ok(()) } else { read(filter).map(drop) }
    }

    pub fn now(&self) -> LogFilterNow {
        let changed = self.changed.lock();
        let to = changed.to.as_ref();
        LogFilterNow {
            filter: to.map_or(&self.configured, |(filter, _)| filter).clone(),
            configured: self.configured.clone(),
            stays: to.map(|(_, until)| until.saturating_duration_since(Instant::now())),
        }
    }

    /// Overrides the filter for the given duration.
    ///
    /// # Errors
    /// Fails if the filter is invalid or logging is not active.
    pub fn change(self: &Arc<LogFilter>, filter: &str, stays: Duration) -> Result<(), String> {
        let read = read(filter)?;
        let mut changed = self.changed.lock();
        if !(self.reload)(read) {
            return Err("logging is not active in this process".into());
        }
        changed.number += 1;
        let (number, until) = (changed.number, Instant::now() + stays);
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
        tracing::info!(filter = self.configured, "restored the configured log filter");
    }
}

/// Parses a filter from a user. A bare word must be a level, because `EnvFilter` would take a typo such as
/// `dbug` for a module name and disable all other logging.
fn read(filter: &str) -> Result<EnvFilter, String> {
    let wrong =
        |why: &str| Err(format!("{filter:?} {why}; expected a filter such as debug or info,raftsman::raft=debug"));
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
        let told = Arc::clone(&seen);
        let reload = move |filter: EnvFilter| {
            told.lock().push(filter.to_string());
            true
        };
        (LogFilter::new("info".into(), reload), seen)
    }

    /// tests/logs.rs checks the actual expiry against the binary.
    #[tokio::test]
    async fn the_end_of_a_change_does_not_end_a_later_one() {
        let (log, seen) = log();
        let hour = Duration::from_secs(3600);
        log.change("debug", hour).unwrap();
        log.change("raftsman::raft=trace", hour).unwrap();
        log.end(Some(1));
        assert_eq!(log.now().filter, "raftsman::raft=trace");
        assert!(log.now().stays.is_some_and(|stays| stays <= hour));
        log.end(Some(2));
        assert_eq!(log.now(), LogFilterNow { filter: "info".into(), configured: "info".into(), stays: None });
        assert_eq!(*seen.lock(), ["debug", "raftsman::raft=trace", "info"]);
    }

    #[tokio::test]
    async fn it_can_be_ended_at_once_and_that_twice_is_no_change() {
        let (log, seen) = log();
        log.restore();
        log.change("warn", Duration::from_secs(60)).unwrap();
        log.restore();
        log.restore();
        assert_eq!(*seen.lock(), ["warn", "info"]);
        assert_eq!(log.now().filter, "info");
    }

    #[test]
    fn a_word_that_is_no_level_is_refused_since_it_would_silence_all_else() {
        for right in ["debug", "INFO", "info,openraft=warn", "off", "raftsman::raft=trace,warn"] {
            read(right).unwrap_or_else(|error| panic!("{error}"));
        }
        for wrong in ["dbug", "", "raftsman", "info,", "raftsman=loud", "info,[job{run=x}]"] {
            let error = read(wrong).expect_err(wrong);
            assert!(error.contains("such as debug"), "{error}");
        }
        assert!(read(&"info,".repeat(300)).is_err());
    }
}
