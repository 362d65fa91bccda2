//! Delivers alarm notifications. Each target has its own task, which finds pending notifications, sends them
//! and records the delivery. The alarm rows serve as the queue, so no notification is lost in memory. A
//! failing target is retried with exponential backoff and does not delay the others.

use std::sync::Arc;
use std::time::Duration;

use super::notification::{Notification, NotificationSource};
use super::{TargetView, mail, webhook};
use crate::domain::Timestamp;
use crate::jobtracker::JobTracker;
use crate::jobtracker::leader::AdmissionQueue;
use crate::jobtracker::node_state::alarm_targets::{Target, Transport};
use crate::state_machine::schema::command::{AlarmDelivery, AlarmsNotified};
use crate::state_machine::schema::limits::ALARM_CHANGES_MAX;
use crate::state_machine::{BaseError, Command};

/// How often a target checks for work without being woken, because a silence may have expired or a reminder
/// may be due.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The first and the maximum retry delay after a failure.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);
/// The timeout for recording a delivery. If it expires, the notification may be sent again.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a test notification was not delivered.
#[derive(Debug, thiserror::Error)]
pub enum TestError {
    #[error("unknown alarm target; {0}")]
    Unknown(String),
    #[error("{0:#}")]
    Failed(anyhow::Error),
}

pub(in crate::jobtracker::alarm) fn start(tracker: &JobTracker) {
    for target in &tracker.alarms().targets {
        tokio::spawn(run(tracker.clone(), Arc::clone(target)));
    }
}

async fn run(tracker: JobTracker, target: Arc<Target>) {
    let mut changed = tracker.alarms().changed.subscribe();
    let mut failures = 0_u32;
    loop {
        let delivered = target.send_pending(&tracker).await;
        let delay = match delivered {
            Ok(()) => {
                failures = 0;
                POLL_INTERVAL
            }
            Err(error) => {
                target.record_failure(&format!("{error:#}"));
                failures = failures.saturating_add(1);
                retry_delay(failures)
            }
        };
        // New alarms do not cut a failing target's backoff short. Otherwise an alarm storm would flood a
        // target that is already overloaded.
        let woken = async {
            match failures {
                0 => drop(changed.changed().await),
                _ => std::future::pending().await,
            }
        };
        tokio::select! {
            () = tracker.stopping().cancelled() => return,
            () = woken => {}
            () = tokio::time::sleep(delay) => {}
        }
    }
}

fn retry_delay(failures: u32) -> Duration {
    RETRY_DELAY_MAX.min(RETRY_DELAY_MIN.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))))
}

impl Target {
    /// Sends all pending notifications.
    async fn send_pending(&self, tracker: &JobTracker) -> anyhow::Result<()> {
        let mut pending = self.pending(tracker)?;
        if pending.is_empty() {
            self.state.lock().error = None;
            return Ok(());
        }
        match &self.transport {
            Transport::Webhook(webhook, timeout) => {
                for notice in pending {
                    webhook::post(webhook, *timeout, source(tracker).webhook_message(&notice)).await?;
                    self.record_delivery(tracker, vec![notice]).await?;
                }
            }
            Transport::Mail(options) => {
                // An outage raises many alarms within seconds, so wait and send them in one email.
                tokio::select! {
                    () = tracker.stopping().cancelled() => return Ok(()),
                    () = tokio::time::sleep(options.batch) => {}
                }
                pending = self.pending(tracker)?;
                if !pending.is_empty() {
                    let (subject, text) = source(tracker).mail(&pending);
                    mail::send(options, subject, text).await?;
                    self.record_delivery(tracker, pending).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns this target's pending notifications. The leader sends cluster alarms, and each node sends its
    /// local alarms.
    fn pending(&self, tracker: &JobTracker) -> Result<Vec<Notification>, BaseError> {
        let (now, options) = (tracker.now(), &tracker.options().alarms);
        let (mut alarms, silences) =
            tracker.with_state(|machine| JobTracker::alarms_of(machine.tables(), now))?;
        if tracker.leader().is_none() {
            alarms.clear();
        }
        alarms.extend(tracker.local_alarms(&silences));
        let is_wanted = |alarm: &super::AlarmView| {
            alarm.silenced_until.is_none() && options.is_routed_to(&self.name, alarm.rule)
        };
        let pending = alarms.into_iter().filter(is_wanted).filter_map(|alarm| {
            let pending = alarm.row.pending_notification(&self.name, now, options.repeat_every)?;
            Some(Notification { alarm, pending })
        });
        Ok(pending.take(ALARM_CHANGES_MAX).collect())
    }

    /// Records that the notifications were delivered. Until the record is committed, they may be sent again.
    async fn record_delivery(&self, tracker: &JobTracker, notices: Vec<Notification>) -> anyhow::Result<()> {
        {
            let mut state = self.state.lock();
            state.sent += notices.len() as u64;
            state.error = None;
        }
        let (local, replicated): (Vec<Notification>, Vec<Notification>) =
            notices.into_iter().partition(|notice| notice.alarm.local);
        self.record_local_delivery(tracker, &local);
        let delivered = |Notification { alarm, pending }: Notification| AlarmDelivery {
            rule: alarm.rule,
            subject: alarm.subject,
            id: alarm.row.id,
            target: self.name.clone(),
            transition: pending.transition,
        };
        let delivered: Vec<AlarmDelivery> = replicated.into_iter().map(delivered).collect();
        if !delivered.is_empty() {
            let command = Command::AlarmsNotified(AlarmsNotified { deliveries: delivered });
            tracker.command(AdmissionQueue::Completion, command, COMMIT_TIMEOUT).await?;
        }
        Ok(())
    }

    fn record_local_delivery(&self, tracker: &JobTracker, delivered: &[Notification]) {
        let now: Timestamp = tracker.now();
        let mut rows = tracker.alarms().local.lock();
        for Notification { alarm, pending } in delivered {
            let key = (alarm.rule, alarm.subject.clone());
            let row = rows
                .get(&key)
                .and_then(|row| row.record_notification(alarm.row.id, &self.name, pending.transition, now));
            rows.extend(row.map(|row| (key, row)));
        }
    }

    fn record_failure(&self, error: &str) {
        let mut state = self.state.lock();
        state.failed += 1;
        // Log each distinct error once instead of on every attempt.
        if state.error.as_deref() != Some(error) {
            tracing::warn!(target_name = %self.name, error, "failed to notify an alarm target; retrying");
        }
        state.error = Some(error.to_owned());
    }

    pub(in crate::jobtracker::alarm) fn view(&self) -> TargetView {
        let state = self.state.lock();
        let kind = match self.transport {
            Transport::Webhook(..) => "webhook",
            Transport::Mail(_) => "mail",
        };
        let (sent, failed) = (state.sent, state.failed);
        TargetView { name: self.name.clone(), kind, sent, failed, error: state.error.clone() }
    }

    async fn test(&self, tracker: &JobTracker) -> anyhow::Result<()> {
        let teller = source(tracker);
        match &self.transport {
            Transport::Webhook(webhook, timeout) => {
                webhook::post(webhook, *timeout, teller.test_webhook_message()).await
            }
            Transport::Mail(options) => {
                let (subject, text) = teller.test_mail();
                mail::send(options, subject, text).await
            }
        }
    }
}

fn source(tracker: &JobTracker) -> NotificationSource {
    let cluster = tracker.raft().identity().cluster().unwrap_or_default();
    NotificationSource { cluster, node: tracker.name().to_owned() }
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
    fn retry_delay_doubles_up_to_the_maximum() {
        assert_eq!([1, 2, 3].map(retry_delay), [1, 2, 4].map(Duration::from_secs));
        assert_eq!(retry_delay(u32::MAX), RETRY_DELAY_MAX);
    }
}
