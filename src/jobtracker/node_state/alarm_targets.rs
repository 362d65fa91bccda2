//! The configured targets of alarm notifications and their delivery statistics. `alarm::targets` sends to them.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::alarm_options::{AlarmOptions, MailOptions, WebhookOptions, mail_target};
use crate::domain::AlarmTarget;

/// A destination for notifications: a webhook or the email recipients.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) name: AlarmTarget,
    pub(crate) transport: Transport,
    pub(crate) state: Mutex<DeliveryStats>,
}

#[derive(Debug)]
pub(crate) enum Transport {
    Webhook(WebhookOptions, Duration),
    Mail(MailOptions),
}

#[derive(Debug, Default)]
pub(crate) struct DeliveryStats {
    pub(crate) sent: u64,
    pub(crate) failed: u64,
    pub(crate) error: Option<String>,
}

pub(crate) fn from_options(options: &AlarmOptions) -> Vec<Arc<Target>> {
    let target = |name, transport| Arc::new(Target { name, transport, state: Mutex::default() });
    let webhooks = options.webhooks.iter().map(|webhook| {
        target(webhook.name.clone(), Transport::Webhook(webhook.clone(), options.webhook_timeout))
    });
    let mail = options.mail.iter().map(|mail| target(mail_target(), Transport::Mail(mail.clone())));
    webhooks.chain(mail).collect()
}
