//! Decides when a target receives which of its pending notifications: pacing, batching and retries. Pure: the time
//! is an input.
//!
//! A failure of the target pauses all its notifications. New alarms do not cut that pause short, because an alarm
//! storm would then flood a target that is already overloaded. A rejection delays only the rejected notifications.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use raftsman_domain::{AlarmRule, AlarmSubject};
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::limits::ALARM_CHANGES_MAX;

use super::SendError;
use super::mail::Email;
use super::notification::Notification;
use super::reports;

/// The first and the maximum retry delay after a failure.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);
/// The longest pause that a receiver can ask for.
pub(super) const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// A message is given up after this many rejections, which take about an hour.
const REJECTIONS_MAX: u32 = 20;
/// The size of the batches in which a rejected batch is retried. After that, notifications are sent one by one.
const SPLIT_BATCH_SIZE: usize = 8;
/// Up to this number of waiting incidents get a message each. More would queue behind the rate limit of a chat.
const SEPARATE_INCIDENTS_MAX: usize = 10;
/// Beyond this number of deferred emails, the oldest is dropped.
const DEFERRED_EMAILS_MAX: usize = 32;

/// Identifies a notification by its rule, subject, alarm id and transition.
type NotificationKey = (AlarmRule, AlarmSubject, u64, AlarmTransition);

/// The delivery state of one target on this node.
#[derive(Clone, Debug, Default)]
pub(super) struct Schedule {
    paced_until: Option<Instant>,
    paused_until: Option<Instant>,
    /// The number of consecutive failures of the target.
    failures: u32,
    /// The number of messages that were rejected for the first time since the last delivery.
    rejected: u32,
    /// When the wait for further notifications ends.
    batch_ends: Option<Instant>,
    retries: BTreeMap<NotificationKey, Retry>,
    deferred: VecDeque<DeferredEmail>,
    pub(super) reports: reports::Pace,
}

/// The failed attempts to send one notification.
#[derive(Clone, Copy, Debug, Default)]
struct Retry {
    failures: u32,
    rejections: u32,
    due: Option<Instant>,
}

/// An email that the server has accepted for some recipients and has deferred for the ones that it now lists.
#[derive(Clone, Debug)]
pub(super) struct DeferredEmail {
    pub(super) email: Email,
    pub(super) attempts: u32,
    due: Instant,
}

impl Schedule {
    /// Returns whether the target may receive a message.
    pub(super) fn is_ready(&self, now: Instant) -> bool {
        self.paced_until.max(self.paused_until).is_none_or(|until| until <= now)
    }

    /// Returns the next time after `now` at which something becomes due.
    pub(super) fn next_due(&self, now: Instant) -> Option<Instant> {
        if !self.is_ready(now) {
            return self.paced_until.max(self.paused_until);
        }
        let retries = self.retries.values().filter_map(|retry| retry.due);
        let deferred = self.deferred.iter().map(|email| email.due);
        retries.chain(deferred).chain(self.batch_ends).filter(|due| *due > now).min()
    }

    /// Rejections count too, because a receiver may reject every message, for example if its key is invalid.
    pub(super) fn failures_in_a_row(&self) -> u32 {
        self.failures.saturating_add(self.rejected)
    }

    pub(super) fn has_failures(&self) -> bool {
        self.failures > 0 || !self.retries.is_empty()
    }

    /// Forgets everything but the pace, after the target's settings have changed.
    pub(super) fn reset(&mut self) {
        *self = Schedule { paced_until: self.paced_until, ..Schedule::default() };
    }

    /// Returns the notifications to send now, after waiting `batch_wait` for more. Those that failed least often
    /// come first, so that none blocks the others. Local alarms precede the rest, because their delivery can be
    /// recorded without a majority. The notifications about one alarm must be adjacent, and keep their order.
    pub(super) fn select(
        &mut self,
        mut pending: Vec<Notification>,
        batch_wait: Duration,
        now: Instant,
    ) -> Vec<Notification> {
        if pending.is_empty() {
            (self.failures, self.rejected) = (0, 0);
        }
        if !self.retries.is_empty() {
            let keys: BTreeSet<NotificationKey> = pending.iter().map(key).collect();
            self.retries.retain(|key, _| keys.contains(key));
            pending.retain(|notification| self.retry(notification).rejections < REJECTIONS_MAX);
        }
        let is_due = |notification: &&Notification| self.retry(notification).due.is_none_or(|due| due <= now);
        let mut alarms: Vec<&[Notification]> = pending
            .chunk_by(|a, b| a.alarm.is_same_alarm(&b.alarm))
            .map(|of_alarm| &of_alarm[..of_alarm.iter().take_while(is_due).count()])
            .filter(|due| !due.is_empty())
            .collect();
        if !alarms.is_empty() && *self.batch_ends.get_or_insert(now + batch_wait) > now {
            return Vec::new();
        }
        self.batch_ends = None;
        alarms.sort_by_cached_key(|due| {
            let alarm = &due[0].alarm;
            (self.retry(&due[0]).failures, !alarm.local, Reverse(due[0].severity()))
        });
        alarms.into_iter().flatten().take(ALARM_CHANGES_MAX).cloned().collect()
    }

    /// Returns how many of the first notifications may share a message. Batches shrink with each rejection, to
    /// find the notification that causes it.
    pub(super) fn batch_size(&self, due: &[Notification]) -> usize {
        let rejections = due.first().map_or(0, |first| self.retry(first).rejections);
        let size_max = match rejections {
            0 if due.len() <= SEPARATE_INCIDENTS_MAX && due.iter().any(|it| it.incident.is_some()) => 1,
            0 => due.len(),
            1 => SPLIT_BATCH_SIZE,
            _ => 1,
        };
        due.iter()
            .take(size_max)
            .take_while(|notification| self.retry(notification).rejections == rejections)
            .count()
    }

    /// Keeps the next message back until the given time.
    pub(super) fn pace(&mut self, until: Instant) {
        self.paced_until = Some(until);
    }

    pub(super) fn record_success(&mut self, batch: &[Notification]) {
        (self.failures, self.rejected) = (0, 0);
        for notification in batch {
            self.retries.remove(&key(notification));
        }
    }

    /// Schedules the retry, and returns how many of the notifications are given up instead.
    pub(super) fn record_failure(
        &mut self,
        batch: &[Notification],
        error: &SendError,
        now: Instant,
    ) -> usize {
        if let SendError::Unavailable { retry_after, .. } = error {
            self.failures = self.failures.saturating_add(1);
            self.paused_until = Some(now + retry_delay(self.failures).max(RETRY_AFTER_MAX.min(*retry_after)));
        } else if batch.iter().any(|notification| self.retry(notification).rejections == 0) {
            self.rejected = self.rejected.saturating_add(1);
        }
        let mut given_up = 0;
        for notification in batch {
            let retry = self.retries.entry(key(notification)).or_default();
            retry.failures = retry.failures.saturating_add(1);
            if matches!(error, SendError::Rejected(_)) {
                retry.rejections += 1;
                retry.due = Some(now + retry_delay(retry.rejections));
                given_up += usize::from(retry.rejections == REJECTIONS_MAX);
            }
        }
        given_up
    }

    /// Keeps an email for another attempt, unless it has no recipients or has had too many attempts.
    pub(super) fn defer(&mut self, email: Email, attempts: u32, now: Instant) {
        if email.recipients.is_empty() || attempts >= REJECTIONS_MAX {
            return;
        }
        if self.deferred.len() == DEFERRED_EMAILS_MAX {
            self.deferred.pop_front();
        }
        self.deferred.push_back(DeferredEmail { email, attempts, due: now + retry_delay(attempts) });
    }

    /// Whether a report may be deferred without taking the place of an alarm.
    pub(super) fn has_spare_room_for_email(&self) -> bool {
        self.deferred.len() < DEFERRED_EMAILS_MAX / 2
    }

    pub(super) fn has_due_email(&self, now: Instant) -> bool {
        self.deferred.iter().any(|email| email.due <= now)
    }

    pub(super) fn take_due_email(&mut self, now: Instant) -> Option<DeferredEmail> {
        let index = self.deferred.iter().position(|email| email.due <= now)?;
        self.deferred.remove(index)
    }

    fn retry(&self, notification: &Notification) -> Retry {
        self.retries.get(&key(notification)).copied().unwrap_or_default()
    }
}

fn key(notification: &Notification) -> NotificationKey {
    let alarm = &notification.alarm;
    (alarm.rule, alarm.subject.clone(), alarm.row.id.as_u64(), notification.pending.transition)
}

pub(super) fn retry_delay(failures: u32) -> Duration {
    RETRY_DELAY_MAX.min(RETRY_DELAY_MIN.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))))
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;
    use raftsman_domain::{Clock as _, SystemClock};

    use super::super::notification::tests::job_failure;
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn failures(count: usize) -> Vec<Notification> {
        (0..count).map(|n| job_failure(&format!("t{n}"), "", &[])).collect()
    }

    fn rejected() -> SendError {
        SendError::Rejected(anyhow!("400"))
    }

    #[test]
    fn retry_delay_doubles_up_to_the_maximum() {
        assert_eq!([1, 2, 3].map(retry_delay), [1, 2, 4].map(Duration::from_secs));
        assert_eq!(retry_delay(u32::MAX), RETRY_DELAY_MAX);
    }

    #[test]
    fn rejected_notification_waits_alone_and_is_given_up() {
        let (mut schedule, pending, now) = (Schedule::default(), failures(2), SystemClock.monotonic());
        assert_eq!(schedule.record_failure(&pending[..1], &rejected(), now), 0);
        assert!(schedule.is_ready(now));
        assert_eq!(schedule.select(pending.clone(), Duration::ZERO, now), pending[1..]);
        assert_eq!(schedule.next_due(now), Some(now + SECOND));
        assert_eq!(schedule.select(pending.clone(), Duration::ZERO, now + SECOND).last(), pending.first());
        let given_up: usize =
            (1..REJECTIONS_MAX).map(|_| schedule.record_failure(&pending[..1], &rejected(), now)).sum();
        assert_eq!(given_up, 1);
        assert_eq!(schedule.select(pending.clone(), Duration::ZERO, now + RETRY_AFTER_MAX), pending[1..]);
    }

    #[test]
    fn recovery_waits_for_its_rejected_failure_until_that_is_given_up() {
        let (mut schedule, mut pending, now) = (Schedule::default(), failures(2), SystemClock.monotonic());
        pending.insert(1, pending[0].clone());
        pending[1].pending.transition = AlarmTransition::Recovered;
        schedule.record_failure(&pending[..1], &rejected(), now);
        assert_eq!(schedule.select(pending.clone(), Duration::ZERO, now), pending[2..]);
        assert_eq!(schedule.select(pending.clone(), Duration::ZERO, now + SECOND)[1..], pending[..2]);
        for _ in 1..REJECTIONS_MAX {
            schedule.record_failure(&pending[..1], &rejected(), now);
        }
        assert_eq!(schedule.select(pending.clone(), Duration::ZERO, now), pending[1..]);
    }

    #[test]
    fn target_that_rejects_messages_is_failing_until_it_accepts_one() {
        let (mut schedule, pending, now) = (Schedule::default(), failures(2), SystemClock.monotonic());
        schedule.record_failure(&pending[..1], &rejected(), now);
        assert_eq!(schedule.failures_in_a_row(), 1);
        schedule.record_success(&pending[1..]);
        schedule.record_failure(&pending[..1], &rejected(), now);
        assert_eq!(schedule.failures_in_a_row(), 0, "the target rejects only this message");
    }

    #[test]
    fn rejected_batch_is_split() {
        let (mut schedule, pending, now) = (Schedule::default(), failures(20), SystemClock.monotonic());
        for size in [20, SPLIT_BATCH_SIZE, 1] {
            assert_eq!(schedule.batch_size(&pending), size);
            schedule.record_failure(&pending, &rejected(), now);
        }
    }

    #[test]
    fn retry_after_pauses_the_target_up_to_the_maximum() {
        let (mut schedule, now) = (Schedule::default(), SystemClock.monotonic());
        for (retry_after, pause) in [(30 * SECOND, 30 * SECOND), (Duration::MAX, RETRY_AFTER_MAX)] {
            schedule.record_failure(
                &failures(1),
                &SendError::Unavailable { error: anyhow!("429"), retry_after },
                now,
            );
            assert!(!schedule.is_ready(now + pause - SECOND) && schedule.is_ready(now + pause));
        }
    }

    #[test]
    fn change_of_settings_ends_the_pause_but_keeps_the_pace() {
        let (mut schedule, now) = (Schedule::default(), SystemClock.monotonic());
        schedule.pace(now + SECOND);
        schedule.record_failure(
            &[],
            &SendError::Unavailable { error: anyhow!("429"), retry_after: 60 * SECOND },
            now,
        );
        schedule.reset();
        assert!(!schedule.is_ready(now) && schedule.is_ready(now + SECOND));
    }

    #[test]
    fn batch_waits_for_more_notifications() {
        let (mut schedule, now) = (Schedule::default(), SystemClock.monotonic());
        assert!(schedule.select(failures(1), SECOND, now).is_empty());
        assert_eq!(schedule.next_due(now), Some(now + SECOND));
        assert_eq!(schedule.select(failures(3), SECOND, now + SECOND).len(), 3);
    }
}
