//! The targets of alarm notifications and their delivery statistics. `alarm::delivery` sends to them.

use std::path::PathBuf;

use raftsman_domain::{AlarmTarget, Timestamp};
use raftsman_state_machine::schema::target::{TargetFormat, TargetRoute, TargetRow, WriteOnly};

use super::alarm_options::{AlarmOptions, ChatBot, MailOptions, WebhookOptions, mail_target};

/// A destination for notifications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) name: AlarmTarget,
    pub(crate) settings: TargetRow,
    pub(crate) origin: Origin,
}

impl Target {
    /// Whether the target gets one notification per incident instead of one per alarm.
    pub(crate) fn takes_incidents(&self) -> bool {
        self.settings.format != TargetFormat::Webhook
    }

    /// Whether people read each message. The other targets track the state of alarms or incidents, and so need every end.
    pub(crate) fn is_chat_or_mail(&self) -> bool {
        !matches!(
            self.settings.format,
            TargetFormat::Webhook | TargetFormat::IncidentWebhook | TargetFormat::PagerDuty
        )
    }
}

/// Where a target is defined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// In this node's configuration, which also has its routes and names the file with its secret.
    Configured { secret_file: Option<PathBuf> },
    /// In the replicated state.
    Stored,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct DeliveryStats {
    pub(crate) sent: u64,
    pub(crate) failed: u64,
    pub(crate) error: Option<String>,
    /// How many attempts in a row have failed to reach the target. Rejections of single messages do not count.
    pub(crate) failures_in_a_row: u32,
    /// The target does not need the alarms that recovered before this time.
    pub(crate) since: Timestamp,
}

/// Returns the configured targets, followed by the stored ones. A configured target hides a stored one with the
/// same name.
pub(crate) fn all(options: &AlarmOptions, stored: Vec<(AlarmTarget, TargetRow)>) -> Vec<Target> {
    let taken = options.targets();
    let stored = stored.into_iter().filter(|(name, _)| !taken.contains(name));
    let stored = stored.map(|(name, settings)| Target { name, settings, origin: Origin::Stored });
    options.webhooks.iter().map(webhook).chain(options.configured_mail().map(mail)).chain(stored).collect()
}

fn webhook(options: &WebhookOptions) -> Target {
    let format = match options.bot {
        None => TargetFormat::Webhook,
        Some(ChatBot::DingTalk) => TargetFormat::DingTalk,
        Some(ChatBot::Feishu) => TargetFormat::Feishu,
        Some(ChatBot::WeCom) => TargetFormat::WeCom,
        Some(ChatBot::Slack) => TargetFormat::Slack,
        Some(ChatBot::PagerDuty) => TargetFormat::PagerDuty,
        Some(ChatBot::Teams) => TargetFormat::Teams,
        Some(ChatBot::Discord) => TargetFormat::Discord,
        Some(ChatBot::Telegram) => TargetFormat::Telegram,
    };
    let settings = TargetRow {
        format,
        url: WriteOnly::new(options.url.clone()),
        secret: WriteOnly::default(),
        recipients: Vec::new(),
        route: TargetRoute::default(),
    };
    let origin = Origin::Configured { secret_file: options.secret_file.clone() };
    Target { name: options.name.clone(), settings, origin }
}

fn mail(options: &MailOptions) -> Target {
    let settings = TargetRow {
        format: TargetFormat::Mail,
        url: WriteOnly::default(),
        secret: WriteOnly::default(),
        recipients: options.to.clone(),
        route: TargetRoute::default(),
    };
    Target { name: mail_target(), settings, origin: Origin::Configured { secret_file: None } }
}
