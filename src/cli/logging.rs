//! Where logs go and how they look: to stderr, so that stdout stays data, for people or as JSON.
//!
//! docs/operations/monitoring.md has the names in the JSON; programs read them, so they stay. What is logged is `process::LogFilter`'s.

use std::io::{self, Write};

use clap::ValueEnum;
use tracing_subscriber::{EnvFilter, reload};

use crate::domain::redact_tokens;
use crate::process::LogFilter;

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(super) enum Style {
    /// For people
    #[default]
    Text,
    /// For machines: one JSON object a line
    Json,
}

/// Starts logging, with a filter that can change; RAFTSMAN_LOG wins over `filter`.
///
/// # Errors
/// If the filter cannot be read.
pub(super) fn start(style: Style, filter: &str) -> anyhow::Result<()> {
    let configured = std::env::var("RAFTSMAN_LOG").unwrap_or_else(|_| filter.to_owned());
    let filter = EnvFilter::try_new(&configured).map_err(|error| {
        anyhow::anyhow!(
            "the log filter {configured:?} cannot be read: {error}; give one such as info,raftsman=debug"
        )
    })?;
    let log = tracing_subscriber::fmt().with_writer(|| RedactedStderr).with_env_filter(filter);
    let (started, filter) = match style {
        Style::Text => {
            let log = log.with_target(false).with_ansi(colours()).with_filter_reloading();
            let filter = changeable(configured, log.reload_handle());
            (log.try_init(), filter)
        }
        Style::Json => {
            let log = log.json().with_filter_reloading();
            let filter = changeable(configured, log.reload_handle());
            (log.try_init(), filter)
        }
    };
    started.map_err(|error| anyhow::anyhow!("logging is started already: {error}"))?;
    filter.keep();
    Ok(())
}

/// Writes to stderr without the secrets of tokens. The subscriber passes each event in one call, so no token is split.
struct RedactedStderr;

impl Write for RedactedStderr {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(redact_tokens(&String::from_utf8_lossy(event)).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

fn changeable<S: 'static>(
    configured: String,
    handle: reload::Handle<EnvFilter, S>,
) -> std::sync::Arc<LogFilter> {
    LogFilter::new(configured, move |filter| handle.reload(filter).is_ok())
}

/// Colours only for a person at a terminal who did not say no.
fn colours() -> bool {
    use std::io::IsTerminal as _;
    let refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    !refused && std::io::stderr().is_terminal()
}
