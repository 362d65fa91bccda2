//! Sends a target's due notifications and records the results. Each target has at most one round at a time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::incident::messages::Outbox;
use super::notification::Notification;
use super::schedule::Schedule;
use super::send::{self, Sent};
use super::snapshot::{self, Snapshot};
use super::{SendError, progress, reports, stored_state};
use crate::JobTracker;
use crate::node_state::alarm_targets::Target;

/// A round starts no message after this time, because its view of the alarms and of the target gets old.
const DURATION_MAX: Duration = Duration::from_secs(1);

/// The work of one delivery task.
pub(super) struct Round {
    pub(super) tracker: JobTracker,
    pub(super) target: Arc<Target>,
    pub(super) schedule: Schedule,
}

impl Round {
    /// Sends the notifications until the schedule or the time limit stops it, and returns the updated schedule.
    pub(super) async fn run(mut self, outbox: Outbox) -> Schedule {
        let outbox = self.without_needless_ends(outbox).await;
        let mut due = outbox.messages;
        if due.is_empty() {
            self.send_reports().await;
        }
        let ends = self.now() + DURATION_MAX;
        loop {
            if self.tracker.leader().is_none() {
                due.retain(|notification| notification.alarm.local);
            }
            if due.is_empty() {
                break;
            }
            if stored_state::has_changed(&self.tracker, &self.target).await {
                return self.schedule;
            }
            self.send_next(&mut due).await;
            if self.now() >= ends || !self.schedule.is_ready(self.now()) {
                break;
            }
        }
        self.retry_deferred_email().await;
        // If this fails, the next scan finds them again.
        let _ = progress::record_delivery(&self.tracker, &self.target.name, &outbox.absorbed).await;
        self.schedule
    }

    /// If the open failures cannot be read, the ends are sent.
    async fn without_needless_ends(&self, outbox: Outbox) -> Outbox {
        if !outbox.has_timed_end(&self.target) {
            return outbox;
        }
        let (target, mut copy) = (Arc::clone(&self.target), outbox.clone());
        let read =
            move |snapshot: &Snapshot<'_>| copy.absorb_ends_without_news(snapshot, &target).map(|()| copy);
        snapshot::read(&self.tracker, read).await.and_then(Result::ok).unwrap_or(outbox)
    }

    /// Sends one message, and removes its notifications from `due`.
    async fn send_next(&mut self, due: &mut Vec<Notification>) {
        let size = self.schedule.batch_size(due);
        let (count, sent) = send::notifications(&self.tracker, &self.target, &mut due[..size]).await;
        let batch: Vec<Notification> = due.drain(..count).collect();
        self.schedule.pace(self.now() + send::interval(&self.target));
        let recorded = match sent {
            Ok(sent) => {
                self.count_sent(count, sent, 1);
                progress::record_delivery(&self.tracker, &self.target.name, &batch)
                    .await
                    .map_err(SendError::from)
            }
            Err(error) => Err(error),
        };
        let Err(error) = recorded else { return self.schedule.record_success(&batch) };
        // The later notifications about these alarms must not overtake the failed ones.
        due.retain(|later| !batch.iter().any(|failed| failed.alarm.is_same_alarm(&later.alarm)));
        self.count_failure(&error.to_string());
        let given_up = self.schedule.record_failure(&batch, &error, self.now());
        if given_up > 0 {
            raftsman_log::error!(
                target_name = %self.target.name, %error, notifications = given_up,
                "gave up notifications that an alarm target keeps rejecting"
            );
        }
    }

    /// Sends one message with the oldest reports, if they are due. Its failure neither pauses the alarms nor raises one,
    /// unless the receiver asks for a pause.
    async fn send_reports(&mut self) {
        if !self.target.settings.route.extension.reports
            || !self.schedule.reports.is_due(self.now())
            || self.tracker.leader().is_none()
        {
            return;
        }
        let due = reports::read(&self.tracker, &self.target.name, self.schedule.reports.batch_size()).await;
        if due.is_empty() || stored_state::has_changed(&self.tracker, &self.target).await {
            return;
        }
        let (count, sent) = send::reports(&self.tracker, &self.target, &due).await;
        let (interval, now) = (send::interval(&self.target), self.now());
        self.schedule.pace(now + reports::alarm_delay(interval, sent.as_ref().err()));
        let is_done = self.schedule.reports.record(count, sent.as_ref().err(), interval, now);
        match sent {
            Ok(mut sent) => {
                sent.deferred.take_if(|_| !self.schedule.has_spare_room_for_email());
                self.count_sent(count, sent, 1);
            }
            Err(error) => {
                self.count_failure(&error.to_string());
                if is_done {
                    raftsman_log::error!(
                        target_name = %self.target.name, %error, "gave up a report that an alarm target keeps rejecting"
                    );
                }
            }
        }
        if is_done {
            // If this fails, the reports are sent again.
            let _ = progress::commit(&self.tracker, reports::removal(&self.target.name, &due[..count])).await;
        }
    }

    async fn retry_deferred_email(&mut self) {
        let Some(deferred) = self.schedule.take_due_email(self.now()) else { return };
        if stored_state::has_changed(&self.tracker, &self.target).await {
            return;
        }
        let attempts = deferred.attempts + 1;
        match send::email(&self.tracker, deferred.email.clone()).await {
            Ok(sent) => self.count_sent(0, sent, attempts),
            Err(error) => {
                self.count_failure(&error.to_string());
                self.schedule.defer(deferred.email, attempts, self.now());
            }
        }
    }

    /// Updates the statistics, and keeps an email for the recipients that have deferred it `attempts` times.
    fn count_sent(&mut self, notifications: usize, sent: Sent, attempts: u32) {
        if let Some(email) = sent.deferred {
            self.schedule.defer(email, attempts, self.now());
        }
        if let Some(error) = &sent.error {
            self.count_failure(error);
        }
        let mut statistics = self.tracker.alarms().statistics.lock();
        let statistics = statistics.entry(self.target.name.clone()).or_default();
        statistics.sent += notifications as u64;
        statistics.error = sent.error;
    }

    fn count_failure(&self, error: &str) {
        let mut statistics = self.tracker.alarms().statistics.lock();
        let statistics = statistics.entry(self.target.name.clone()).or_default();
        statistics.failed += 1;
        // Log each distinct error once instead of on every attempt.
        if statistics.error.as_deref() != Some(error) {
            raftsman_log::warn!(target_name = %self.target.name, error, "failed to notify an alarm target; retrying");
        }
        statistics.error = Some(error.to_owned());
    }

    fn now(&self) -> Instant {
        self.tracker.clock().monotonic()
    }
}
