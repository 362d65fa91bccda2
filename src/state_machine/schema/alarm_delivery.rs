//! Decides which notifications about one occasion of an alarm a target still needs, and merges occasions into a counted
//! summary. `lifecycle::alarm_queue` keeps the earlier occasions until their delivery is finished.

use raftsman_domain::{AlarmId, AlarmRule, AlarmSubject, AlarmTarget, Millis, Timestamp};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::alarm::{AlarmRow, AlarmTransition, LastNotification, PendingNotification};
use super::limits::{ALARM_NOTIFY_WITHIN, ALARM_TARGETS_MAX};
use super::target::TARGETS_MAX;

/// Identifies one occasion on which an alarm was raised.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AlarmOccasion {
    pub rule: AlarmRule,
    pub subject: AlarmSubject,
    pub id: AlarmId,
}

/// The occasions that have one cause, and that people are notified of together.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Incident {
    /// The id of its first occasion.
    pub id: AlarmId,
    /// A phrase that names the cause. The leader compares it with the causes of new occasions.
    pub cause: String,
}

impl Incident {
    const QUOTE_START: &'static str = "the error \"";

    /// Returns the phrase that quotes a normalised error.
    pub fn cause_of_error(error: &str) -> String {
        format!("{}{error}\"", Incident::QUOTE_START)
    }

    pub fn quotes_error(&self) -> bool {
        self.cause.starts_with(Incident::QUOTE_START)
    }

    /// Whether this is the incident's cause, even if its quote has been erased.
    pub fn has_cause(&self, cause: &str) -> bool {
        self.cause == cause || self.cause.starts_with(ERASED_CAUSE) && self.cause == erased(cause)
    }

    /// Replaces a quoted error with a short hash, so that further failures with that error still join the incident.
    pub(crate) fn erase_error(&mut self) {
        if self.quotes_error() {
            self.cause = erased(&self.cause);
        }
    }
}

const ERASED_CAUSE: &str = "the error of a deleted job";

fn erased(cause: &str) -> String {
    format!("{ERASED_CAUSE} ({:08x})", xxh3_64(cause.as_bytes()) >> 32)
}

/// Whether targets may still need notifications about a recovered occasion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DeliveryState {
    /// The occasion is still raised, or it recovered before the cluster had a queue.
    Untracked,
    Pending,
    /// Every target has received what it needs.
    Finished,
}

/// The earlier occasions that an occasion stands for, because the queue had no room for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MergedOccasions {
    /// Occasions that began and ended within a silence are not counted.
    pub count: u64,
    /// The targets that were notified of some of the occasions.
    pub targets: Vec<MergedProgress>,
}

/// What one target knows about merged occasions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MergedProgress {
    pub target: AlarmTarget,
    /// How many of the occasions were reported to the target.
    pub reported: u64,
    /// Whether the target still needs a recovery.
    pub is_open: bool,
}

impl AlarmRow {
    /// Returns the notifications that the target needs, in order. A target that knows of the alarm needs its recovery
    /// even if `is_routed` is false, so that no incident stays open. A raised alarm is repeated after `repeat`, unless
    /// that is zero.
    pub fn pending_notifications(
        &self,
        target: &AlarmTarget,
        is_routed: impl FnOnce() -> bool,
        now: Timestamp,
        repeat: Millis,
    ) -> Vec<PendingNotification> {
        let (delivery, notified) = (self.extension.delivery, self.last_notification(target));
        let (raise, recovery) = match (self.recovered, notified) {
            _ if delivery == DeliveryState::Finished => (false, false),
            (None, None) => (is_routed(), false),
            (None, Some(last)) => (!repeat.is_zero() && now.since(last.at) >= repeat && is_routed(), false),
            (Some(_), Some(_)) => (false, self.owes_recovery_to(target)),
            (Some(recovered), None) => {
                let is_tracked = delivery == DeliveryState::Pending;
                let is_reported = (is_tracked || now.since(recovered) <= ALARM_NOTIFY_WITHIN)
                    && (!self.silenced || self.merged_for(target) > 0)
                    && is_routed();
                (
                    is_reported && (is_tracked || self.extension.job.is_some()),
                    is_reported && self.notifies_recovery() || self.owes_recovery_to(target),
                )
            }
        };
        let times = notified.map_or(0, |last| last.times);
        let raise = raise.then_some(PendingNotification { transition: AlarmTransition::Raised, times });
        let recovery =
            recovery.then_some(PendingNotification { transition: AlarmTransition::Recovered, times: 0 });
        raise.into_iter().chain(recovery).collect()
    }

    pub fn last_notification(&self, target: &AlarmTarget) -> Option<&LastNotification> {
        self.notified.iter().find(|notified| notified.target == *target)
    }

    /// Returns how many merged occasions have not been reported to the target.
    pub fn merged_for(&self, target: &AlarmTarget) -> u64 {
        let unreported = self.extension.merged.as_ref().filter(|_| self.last_notification(target).is_none());
        let reported = self.merged_progress(target).map_or(0, |progress| progress.reported);
        unreported.map_or(0, |merged| merged.count.saturating_sub(reported))
    }

    /// Makes this occasion stand for an earlier one of the same alarm, and for those that were merged into that one.
    pub fn merge(&mut self, earlier: &AlarmRow) {
        // The recovery that this occasion takes over must name the incident that the target knows.
        if earlier.extension.incident.is_some() && earlier.owes_recovery() && !self.owes_recovery() {
            self.extension.incident.clone_from(&earlier.extension.incident);
        }
        let mut added = earlier.extension.merged.as_deref().cloned().unwrap_or_default();
        added.count += u64::from(!earlier.silenced);
        added.targets.retain(|progress| earlier.last_notification(&progress.target).is_none());
        added.targets.extend(earlier.notified.iter().map(|notified| MergedProgress {
            target: notified.target.clone(),
            reported: added.count,
            is_open: earlier.owes_recovery_to(&notified.target),
        }));
        let merged = self.extension.merged.get_or_insert_default();
        merged.count += added.count;
        for progress in added.targets {
            match merged.targets.iter_mut().find(|known| known.target == progress.target) {
                Some(known) => {
                    known.reported += progress.reported;
                    known.is_open |= progress.is_open;
                }
                None => merged.targets.push(progress),
            }
        }
        let too_many = merged.targets.len().saturating_sub(ALARM_TARGETS_MAX + TARGETS_MAX);
        merged.targets.drain(..too_many);
    }

    /// Whether the occasion must be kept when its row is replaced. One that a silence hid is dropped at once, so that it
    /// neither displaces others nor becomes a summary after later occasions were sent.
    pub fn needs_delivery(&self) -> bool {
        let is_hidden = self.silenced && self.notified.is_empty() && self.extension.merged.is_none();
        !is_hidden && self.extension.delivery != DeliveryState::Finished
    }

    /// Records that every target has received what it needs.
    pub fn finish_delivery(&mut self) {
        (self.extension.delivery, self.extension.merged) = (DeliveryState::Finished, None);
    }

    /// Whether some target was notified of the alarm and not yet of its recovery.
    pub(crate) fn owes_recovery(&self) -> bool {
        let merged = self.extension.merged.iter().flat_map(|merged| &merged.targets);
        let mut targets = self.notified.iter().map(|last| &last.target).chain(merged.map(|it| &it.target));
        self.extension.delivery != DeliveryState::Finished
            && targets.any(|target| self.owes_recovery_to(target))
    }

    /// Whether the target was notified of the alarm, and is to learn of its recovery.
    pub fn owes_recovery_to(&self, target: &AlarmTarget) -> bool {
        let is_open = self.merged_progress(target).is_some_and(|progress| progress.is_open);
        match self.last_notification(target).map(|last| last.transition) {
            Some(AlarmTransition::Raised) => is_open || self.notifies_recovery(),
            Some(AlarmTransition::Recovered) => false,
            None => is_open,
        }
    }

    pub fn notifies_recovery(&self) -> bool {
        self.extension.job.as_ref().is_none_or(|job| job.notify_recovery)
    }

    fn merged_progress(&self, target: &AlarmTarget) -> Option<&MergedProgress> {
        self.extension.merged.as_ref()?.targets.iter().find(|progress| progress.target == *target)
    }
}
