//! Delivers alarm notifications. Each target has its own task, which finds pending notifications, sends them
//! and records the delivery. The alarm rows serve as the queue, so no notification is lost in memory. A
//! failing target is retried with exponential backoff and does not delay the others.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::notice::{Notice, Teller};
use super::options::{AlarmOptions, mail_target};
use super::{MailOptions, TargetView, WebhookOptions, mail, webhook};
use crate::domain::{AlarmTarget, Timestamp};
use crate::jobtracker::JobTracker;
use crate::jobtracker::leader::Lane;
use crate::machine::command::{AlarmTold, AlarmsTold};
use crate::machine::limits::ALARM_CHANGES_MAX;
use crate::machine::{BaseError, Command};

/// How often a target checks for work without being woken, because a silence may have expired or a reminder
/// may be due.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The first and the maximum retry delay after a failure.
const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_LAST: Duration = Duration::from_secs(300);
/// The timeout for recording a delivery. If it expires, the notification may be sent again.
const WRITE_WITHIN: Duration = Duration::from_secs(5);

/// A destination for notifications: a webhook or the email recipients.
#[derive(Debug)]
pub(super) struct Target {
    name: AlarmTarget,
    way: Way,
    state: Mutex<State>,
}

#[derive(Debug)]
enum Way {
    Webhook(WebhookOptions, Duration),
    Mail(MailOptions),
}

#[derive(Debug, Default)]
struct State {
    sent: u64,
    failed: u64,
    error: Option<String>,
}

/// The reason why a test notification was not delivered.
#[derive(Debug, thiserror::Error)]
pub enum TestError {
    #[error("unknown alarm target; {0}")]
    Unknown(String),
    #[error("{0:#}")]
    Failed(anyhow::Error),
}

pub(super) fn of(options: &AlarmOptions) -> Vec<Arc<Target>> {
    let target = |name, way| Arc::new(Target { name, way, state: Mutex::default() });
    let webhooks = options
        .webhooks
        .iter()
        .map(|webhook| target(webhook.name.clone(), Way::Webhook(webhook.clone(), options.webhook_timeout)));
    let mail = options.mail.iter().map(|mail| target(mail_target(), Way::Mail(mail.clone())));
    webhooks.chain(mail).collect()
}

pub(super) fn start(tracker: &JobTracker) {
    for target in &tracker.alarms().targets {
        tokio::spawn(run(tracker.clone(), Arc::clone(target)));
    }
}

async fn run(tracker: JobTracker, target: Arc<Target>) {
    let mut news = tracker.alarms().news.subscribe();
    let mut failures = 0_u32;
    loop {
        let told = target.tell(&tracker).await;
        let pause = match told {
            Ok(()) => {
                failures = 0;
                LOOK_EVERY
            }
            Err(error) => {
                target.failed(&format!("{error:#}"));
                failures = failures.saturating_add(1);
                pause(failures)
            }
        };
        // New alarms do not cut a failing target's backoff short. Otherwise an alarm storm would flood a
        // target that is already overloaded.
        let woken = async {
            match failures {
                0 => drop(news.changed().await),
                _ => std::future::pending().await,
            }
        };
        tokio::select! {
            () = tracker.stopping().cancelled() => return,
            () = woken => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

fn pause(failures: u32) -> Duration {
    RETRY_LAST.min(RETRY_FIRST.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))))
}

impl Target {
    /// Sends all pending notifications.
    async fn tell(&self, tracker: &JobTracker) -> anyhow::Result<()> {
        let mut owed = self.owed(tracker)?;
        if owed.is_empty() {
            self.state.lock().error = None;
            return Ok(());
        }
        match &self.way {
            Way::Webhook(webhook, within) => {
                for notice in owed {
                    webhook::post(webhook, *within, teller(tracker).news(&notice)).await?;
                    self.sent(tracker, vec![notice]).await?;
                }
            }
            Way::Mail(options) => {
                // An outage raises many alarms within seconds, so wait and send them in one email.
                tokio::select! {
                    () = tracker.stopping().cancelled() => return Ok(()),
                    () = tokio::time::sleep(options.batch) => {}
                }
                owed = self.owed(tracker)?;
                if !owed.is_empty() {
                    let (subject, text) = teller(tracker).mail(&owed);
                    mail::send(options, subject, text).await?;
                    self.sent(tracker, owed).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns this target's pending notifications. The leader sends cluster alarms, and each node sends its
    /// local alarms.
    fn owed(&self, tracker: &JobTracker) -> Result<Vec<Notice>, BaseError> {
        let (now, options) = (tracker.now(), &tracker.options().alarms);
        let (mut alarms, silences) = tracker.look(|machine| JobTracker::alarms_of(machine.tables(), now))?;
        if tracker.leader().is_none() {
            alarms.clear();
        }
        alarms.extend(tracker.local_alarms(&silences));
        let hears = |alarm: &super::AlarmView| {
            alarm.silenced_until.is_none() && options.hears(&self.name, alarm.rule)
        };
        let owed = alarms.into_iter().filter(hears).filter_map(|alarm| {
            let owed = alarm.row.owes(&self.name, now, options.repeat_every)?;
            Some(Notice { alarm, owed })
        });
        Ok(owed.take(ALARM_CHANGES_MAX).collect())
    }

    /// Records that the notifications were delivered. Until the record is committed, they may be sent again.
    async fn sent(&self, tracker: &JobTracker, notices: Vec<Notice>) -> anyhow::Result<()> {
        {
            let mut state = self.state.lock();
            state.sent += notices.len() as u64;
            state.error = None;
        }
        let (local, replicated): (Vec<Notice>, Vec<Notice>) =
            notices.into_iter().partition(|notice| notice.alarm.local);
        self.remember_here(tracker, &local);
        let told = |Notice { alarm, owed }: Notice| AlarmTold {
            rule: alarm.rule,
            subject: alarm.subject,
            id: alarm.row.id,
            target: self.name.clone(),
            news: owed.news,
        };
        let told: Vec<AlarmTold> = replicated.into_iter().map(told).collect();
        if !told.is_empty() {
            let command = Command::AlarmsTold(AlarmsTold { told });
            tracker.command(Lane::Drain, command, WRITE_WITHIN).await?;
        }
        Ok(())
    }

    fn remember_here(&self, tracker: &JobTracker, told: &[Notice]) {
        let now: Timestamp = tracker.now();
        let mut rows = tracker.alarms().local.lock();
        for Notice { alarm, owed } in told {
            let place = (alarm.rule, alarm.subject.clone());
            let row = rows.get(&place).and_then(|row| row.tell(alarm.row.id, &self.name, owed.news, now));
            rows.extend(row.map(|row| (place, row)));
        }
    }

    fn failed(&self, error: &str) {
        let mut state = self.state.lock();
        state.failed += 1;
        // Log each distinct error once instead of on every attempt.
        if state.error.as_deref() != Some(error) {
            tracing::warn!(target_name = %self.name, error, "failed to notify an alarm target; retrying");
        }
        state.error = Some(error.to_owned());
    }

    pub(super) fn view(&self) -> TargetView {
        let state = self.state.lock();
        let kind = match self.way {
            Way::Webhook(..) => "webhook",
            Way::Mail(_) => "mail",
        };
        let (sent, failed) = (state.sent, state.failed);
        TargetView { name: self.name.clone(), kind, sent, failed, error: state.error.clone() }
    }

    async fn test(&self, tracker: &JobTracker) -> anyhow::Result<()> {
        let teller = teller(tracker);
        match &self.way {
            Way::Webhook(webhook, within) => webhook::post(webhook, *within, teller.test_news()).await,
            Way::Mail(options) => {
                let (subject, text) = teller.test_mail();
                mail::send(options, subject, text).await
            }
        }
    }
}

fn teller(tracker: &JobTracker) -> Teller {
    let cluster = tracker.raft().identity().cluster().unwrap_or_default();
    Teller { cluster, node: tracker.name().to_owned() }
}

impl JobTracker {
    /// Sends a test notification from this node immediately.
    ///
    /// # Errors
    /// Fails if the target is unknown or the delivery fails.
    pub async fn test_alarm_target(&self, name: &str) -> Result<(), TestError> {
        let targets = &self.alarms().targets;
        match targets.iter().find(|target| target.name.as_str() == name) {
            Some(target) => target.test(self).await.map_err(TestError::Failed),
            None if targets.is_empty() => Err(TestError::Unknown("no targets are configured".into())),
            None => {
                let names: Vec<&str> = targets.iter().map(|target| target.name.as_str()).collect();
                Err(TestError::Unknown(format!("the configured targets are {}", names.join(", "))))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pauses_grow_and_have_an_end() {
        assert_eq!([1, 2, 3].map(pause), [1, 2, 4].map(Duration::from_secs));
        assert_eq!(pause(u32::MAX), RETRY_LAST);
    }
}
