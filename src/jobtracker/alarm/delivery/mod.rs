//! Delivers alarm notifications. `docs/operations/notifications.md` is the guide for operators.
//!
//! The alarm rows and their earlier occasions form the `queue`, so no notification is lost in memory. One loop
//! (`targets`) reads the targets and the queue, matches them (`route`), groups the alarms (`incident`), and asks each
//! target's `schedule` what is due.
//! It then starts one task per target (`round`), which sends the messages and records their delivery. A slow or
//! failing target therefore does not delay the others. `progress` removes what no target needs any more.
//!
//! The `reports` of runs have a queue of their own, and are sent only while no alarm is due.

mod chat;
mod details;
mod ending;
mod hosts;
mod incident;
mod mail;
mod message_text;
mod notification;
mod pagerduty;
mod progress;
mod queue;
mod reports;
mod response;
mod round;
mod route;
mod run_log;
mod schedule;
mod send;
mod settings;
mod snapshot;
mod stored_state;
mod targets;
mod webhook;

use std::time::Duration;

use super::{AlarmOptions, AlarmView, MailOptions, MailSecurity, ProxyOptions, TargetView};

pub(crate) use chat::telegram::url_problem as telegram_url_problem;
pub(crate) use mail::is_address;
pub use send::TestError;
pub(super) use targets::start;

/// The reason why a message was not delivered.
#[derive(Debug, thiserror::Error)]
enum SendError {
    /// The receiver objects to this message, and may accept others.
    #[error("{0:#}")]
    Rejected(anyhow::Error),
    /// The receiver is unlikely to accept any message now. `retry_after` is zero unless it asked for a pause.
    #[error("{error:#}")]
    Unavailable { error: anyhow::Error, retry_after: Duration },
}

impl From<anyhow::Error> for SendError {
    fn from(error: anyhow::Error) -> SendError {
        SendError::Unavailable { error, retry_after: Duration::ZERO }
    }
}
