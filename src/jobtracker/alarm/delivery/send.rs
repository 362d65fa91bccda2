//! Sends one message in a target's format: about alarms, about the reports of runs, or as a test.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use raftsman_net::tls;
use raftsman_state_machine::schema::target::TargetFormat;

use super::chat::{self, Chat, Post};
use super::mail::{self, Email, RejectedRecipients};
use super::notification::{MAIL_LINES_MAX, Notification, NotificationSource};
use super::reports::{self, Report};
use super::webhook::{self, Message};
use super::{SendError, details, pagerduty};
use crate::JobTracker;
use crate::node_state::alarm_targets::{self, Target};

/// How long a test waits for a target that was just stored through another node.
const LINEARIZE_TIMEOUT: Duration = Duration::from_secs(2);

/// The reason why a test notification was not delivered.
#[derive(Debug, thiserror::Error)]
pub enum TestError {
    #[error("unknown alarm target; {0}")]
    Unknown(String),
    #[error("{0:#}")]
    Failed(anyhow::Error),
}

/// The result of a message that reached at least one recipient.
#[derive(Debug, Default)]
pub(super) struct Sent {
    /// Describes the recipients that an email did not reach.
    pub(super) error: Option<String>,
    /// The email for the recipients that may accept it later.
    pub(super) deferred: Option<Email>,
}

/// How messages reach a target.
#[derive(Clone, Copy, Debug)]
enum Transport {
    Webhook,
    PagerDuty,
    Chat(Chat),
    Mail,
}

fn transport(target: &Target) -> Transport {
    match target.settings.format {
        TargetFormat::Webhook | TargetFormat::IncidentWebhook => Transport::Webhook,
        TargetFormat::PagerDuty => Transport::PagerDuty,
        TargetFormat::Slack => Transport::Chat(Chat::Slack),
        TargetFormat::DingTalk => Transport::Chat(Chat::DingTalk),
        TargetFormat::Feishu => Transport::Chat(Chat::Feishu),
        TargetFormat::WeCom => Transport::Chat(Chat::WeCom),
        TargetFormat::Teams => Transport::Chat(Chat::Teams),
        TargetFormat::Discord => Transport::Chat(Chat::Discord),
        TargetFormat::Telegram => Transport::Chat(Chat::Telegram),
        TargetFormat::Mail => Transport::Mail,
    }
}

/// Returns the minimum time between two messages to the target.
pub(super) fn interval(target: &Target) -> Duration {
    match transport(target) {
        Transport::Webhook | Transport::Mail => Duration::ZERO,
        Transport::PagerDuty => pagerduty::INTERVAL,
        Transport::Chat(chat) => chat.interval(),
    }
}

/// Sends one message about as many of the first notifications as the format allows, and returns their number.
/// `due` must not be empty.
pub(super) async fn notifications(
    tracker: &JobTracker,
    target: &Target,
    due: &mut [Notification],
) -> (usize, Result<Sent, SendError>) {
    let described = due.len().min(match transport(target) {
        Transport::Webhook | Transport::PagerDuty => 1,
        Transport::Chat(_) => chat::ALARMS_MAX,
        Transport::Mail => MAIL_LINES_MAX,
    });
    details::attach(tracker, target, &mut due[..described]).await;
    let source = source(tracker);
    let (count, message) = match transport(target) {
        Transport::Webhook => (1, Message::Webhook(source.body(&due[0]))),
        Transport::PagerDuty => (1, Message::PagerDuty(source.body(&due[0]))),
        Transport::Chat(chat) => {
            let (count, text) = chat.batch(&source, &due[..described]);
            let link = due[0].alarm.row.extension.job.as_deref().map(|job| source.link(job));
            (count, Message::Chat(chat, Post { text, link }))
        }
        Transport::Mail => return (due.len(), email(tracker, addressed(target, source.mail(due))).await),
    };
    (count, post(tracker, target, message).await)
}

/// Sends one message with as many of the first reports as the format allows, and returns their number. `due` must not be empty.
pub(super) async fn reports(
    tracker: &JobTracker,
    target: &Target,
    due: &[Report],
) -> (usize, Result<Sent, SendError>) {
    let source = source(tracker);
    let (count, message) = match transport(target) {
        Transport::Webhook => (due.len(), Message::Reports(reports::text::webhook(&source, due))),
        Transport::PagerDuty => {
            return (due.len(), Err(SendError::Rejected(anyhow!("a PagerDuty target gets no reports"))));
        }
        Transport::Chat(chat) => {
            let (count, post) = reports::text::chat(chat, &source, due);
            (count, Message::Chat(chat, post))
        }
        Transport::Mail => {
            return (due.len(), email(tracker, addressed(target, reports::text::mail(&source, due))).await);
        }
    };
    (count, post(tracker, target, message).await)
}

pub(super) async fn email(tracker: &JobTracker, email: Email) -> Result<Sent, SendError> {
    let options = tracker.options().alarms.mail.as_ref().with_context(|| no_smtp_server(tracker.name()))?;
    let rejected: RejectedRecipients = mail::send(options, &email).await?;
    Ok(Sent { error: rejected.error(), deferred: Some(Email { recipients: rejected.deferred, ..email }) })
}

pub(super) fn no_smtp_server(node: &str) -> String {
    format!("JobTracker {node} has no SMTP server; set smtp.host and smtp.from on all JobTrackers")
}

fn addressed(target: &Target, (subject, text): (String, String)) -> Email {
    Email { subject, text, recipients: target.settings.recipients.clone() }
}

async fn post(tracker: &JobTracker, target: &Target, message: Message) -> Result<Sent, SendError> {
    webhook::post(target, &tracker.options().alarms, message).await?;
    Ok(Sent::default())
}

fn source(tracker: &JobTracker) -> NotificationSource {
    let cluster = tracker.raft().identity().cluster().unwrap_or_default();
    let options = tracker.options();
    let console_url = options.alarms.console_url.clone().unwrap_or_else(|| {
        let scheme = match options.tls.clients {
            tls::Mode::Off | tls::Mode::Allow => "http",
            tls::Mode::Prefer | tls::Mode::Require => "https",
        };
        format!("{scheme}://{}", tracker.node().client_addr)
    });
    NotificationSource { cluster, node: tracker.name().to_owned(), console_url }
}

impl JobTracker {
    /// Sends a test notification from this node immediately.
    ///
    /// # Errors
    /// Fails if the target is unknown, or if the notification does not reach all its recipients.
    pub async fn test_alarm_target(&self, name: &str) -> Result<(), TestError> {
        let target = self.find_target(name).await?;
        let source = source(self);
        let sent = match transport(&target) {
            Transport::Webhook => post(self, &target, Message::Webhook(source.test_body())).await,
            Transport::PagerDuty => post(self, &target, Message::PagerDuty(source.test_body())).await,
            Transport::Chat(chat) => {
                post(
                    self,
                    &target,
                    Message::Chat(chat, Post { text: chat.text(source.test_mail()), link: None }),
                )
                .await
            }
            Transport::Mail => email(self, addressed(&target, source.test_mail())).await,
        };
        let sent = sent.map_err(|error| TestError::Failed(error.into()))?;
        sent.error.map_or(Ok(()), |error| Err(TestError::Failed(anyhow!(error))))
    }

    async fn find_target(&self, name: &str) -> Result<Target, TestError> {
        let options = &self.options().alarms;
        if !options.targets().iter().any(|configured| configured.as_str() == name) {
            // Without a leader, the test uses the settings that this node has, as its local alarms do.
            let _ = self.linearize(LINEARIZE_TIMEOUT).await;
        }
        let stored = self.read_rows(|_| (), |rows, ()| rows.targets()).await;
        let stored = stored.map_err(|error| TestError::Failed(error.into()))?;
        let targets = alarm_targets::all(options, stored);
        match targets.iter().find(|target| target.name.as_str() == name) {
            Some(target) => Ok(target.clone()),
            None if targets.is_empty() => Err(TestError::Unknown("no targets are configured".into())),
            None => {
                let names: Vec<&str> = targets.iter().map(|target| target.name.as_str()).collect();
                Err(TestError::Unknown(format!("the configured targets are {}", names.join(", "))))
            }
        }
    }
}
