//! Decides when a target that knows an alarm gets another message, because a cause has appeared or returned. Pure.

use raftsman_domain::{AlarmTarget, Millis, Timestamp};
use raftsman_state_machine::schema::job_alarm::AlarmCause;

use super::AlarmView;

/// The limits of the time between two messages about one incident. Between them, the wait is the age of the incident, so
/// that a long outage sends few updates.
pub(super) const UPDATE_DELAY_MIN: Millis = Millis::from_secs(30);
pub(super) const UPDATE_DELAY_MAX: Millis = Millis::from_secs(300);
/// A message is recorded after it was sent, so it may have missed the causes that appeared within this time before.
const SENDING_TIME: Millis = Millis::from_secs(2);

impl AlarmView {
    /// Returns the causes that the target's last message about the alarm has not covered, or all if it has had none.
    pub(in crate::alarm::delivery) fn new_causes(&self, target: &AlarmTarget) -> Vec<AlarmCause> {
        let last = self.row.last_notification(target);
        let is_new = |cause: &&AlarmCause| {
            last.is_none_or(|last| cause.since > self.row.raised && cause.since + SENDING_TIME > last.at)
        };
        self.row.extension.causes.iter().filter(is_new).copied().collect()
    }

    /// Whether it is time to send the new causes to a target that knows the alarm.
    pub(in crate::alarm::delivery) fn is_update_due(&self, target: &AlarmTarget, now: Timestamp) -> bool {
        self.row.last_notification(target).is_some_and(|last| {
            now.since(last.at) >= last.at.since(self.row.raised).clamp(UPDATE_DELAY_MIN, UPDATE_DELAY_MAX)
                && self.new_causes(target).iter().any(|cause| now.since(cause.since) >= SENDING_TIME)
        })
    }
}
