//! Delivers alarm notifications to their targets.

mod chat;
mod mail;
mod notification;
mod targets;
mod webhook;

pub(in crate::jobtracker) use mail::is_address;
pub use targets::TestError;
pub(super) use targets::start;

use super::{AlarmView, ChatBot, MailOptions, MailSecurity, TargetView, WebhookOptions};
