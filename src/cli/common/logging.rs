//! Sets up logging as text or JSON. Logs go to stderr, so that stdout carries only data.
//!
//! The JSON field names are documented in docs/operations/monitoring.md and must not change.
//! `platform::LogFilter` controls which events are logged.

use std::io::{self, Write};

use clap::ValueEnum;
use raftsman_domain::redact_tokens;
use raftsman_log::tracing::{Event, Level, Subscriber};
use raftsman_platform::{LogFilter, log_queue};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, reload};

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogStyle {
    /// Human-readable text
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

/// Starts logging with a filter that can be changed at run time. RAFTSMAN_LOG takes precedence over `filter`.
///
/// # Errors
/// Fails if the filter is invalid.
pub(crate) fn start(style: LogStyle, filter: &str) -> anyhow::Result<()> {
    let configured = std::env::var("RAFTSMAN_LOG").unwrap_or_else(|_| filter.to_owned());
    let filter = EnvFilter::try_new(&configured).map_err(|error| {
        anyhow::anyhow!(
            "invalid log filter {configured:?}: {error}; expected a filter such as \
             info,raftsman=debug"
        )
    })?;
    let log = tracing_subscriber::fmt().with_writer(|| RedactedStderr).with_env_filter(filter);
    let (started, filter) = match style {
        LogStyle::Text => {
            let log = log.with_target(false).with_ansi(use_color()).with_filter_reloading();
            let filter = reloadable_filter(configured, log.reload_handle());
            (log.finish().with(WithoutRetryWarnings).try_init(), filter)
        }
        LogStyle::Json => {
            let log = log.json().with_filter_reloading();
            let filter = reloadable_filter(configured, log.reload_handle());
            (log.finish().with(WithoutRetryWarnings).try_init(), filter)
        }
    };
    started.map_err(|error| anyhow::anyhow!("logging is already initialized: {error}"))?;
    filter.install();
    Ok(())
}

/// Hides the warning that openraft logs for each failed call to a peer, unless debug logging is on. The peer transport logs each
/// outage once instead.
struct WithoutRetryWarnings;

impl<S: Subscriber> Layer<S> for WithoutRetryWarnings {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        const TARGETS: [&str; 3] =
            ["openraft::core", "openraft::replication", "openraft::engine::handler::replication_handler"];
        let metadata = event.metadata();
        *metadata.level() != Level::WARN
            || LevelFilter::current() >= LevelFilter::DEBUG
            || !TARGETS.iter().any(|target| metadata.target().starts_with(target))
    }
}

/// Writes to stderr without the secrets of tokens. The subscriber passes each event in one call, so no token is split.
struct RedactedStderr;

impl Write for RedactedStderr {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        log_queue::write(&redact_tokens(&String::from_utf8_lossy(event)));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn reloadable_filter<S: 'static>(
    configured: String,
    handle: reload::Handle<EnvFilter, S>,
) -> std::sync::Arc<LogFilter> {
    LogFilter::new(configured, move |filter| handle.reload(filter).is_ok())
}

/// Returns whether to use colors: only if stderr is a terminal and `NO_COLOR` is not set.
fn use_color() -> bool {
    use std::io::IsTerminal as _;
    let is_disabled = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    !is_disabled && std::io::stderr().is_terminal()
}
