//! Decides when a target that knows an alarm gets another message, because a cause has appeared or returned. Pure.

use raftsman_domain::{Millis, Timestamp};
use raftsman_state_machine::schema::job_alarm::AlarmCause;

use super::AlarmView;
use crate::node_state::alarm_targets::Target;

/// The limits of the time between two messages about one incident. Between them, the wait is the age of the incident, so
/// that a long outage sends few updates.
pub(super) const UPDATE_DELAY_MIN: Millis = Millis::from_secs(30);
pub(super) const UPDATE_DELAY_MAX: Millis = Millis::from_secs(300);
/// A message is recorded after it was sent, so it may have missed the causes that appeared within this time before.
const SENDING_TIME: Millis = Millis::from_secs(2);

impl AlarmView {
    /// Returns the causes that the target's last message about the alarm has not covered, or all if it has had none.
    pub(in crate::alarm::delivery) fn new_causes(&self, target: &Target) -> Vec<AlarmCause> {
        let last = self.row.last_notification(&target.name);
        let is_new = |cause: &&AlarmCause| {
            last.is_none_or(|last| cause.since > self.row.raised && cause.since + SENDING_TIME > last.at)
        };
        // Only people learn that a schedule fails in another way, because for a program it is still the same failing job.
        let of_schedule =
            if target.is_chat_or_mail() { &self.row.extension.schedule_causes[..] } else { &[] };
        self.row.extension.causes.iter().chain(of_schedule).filter(is_new).copied().collect()
    }

    /// Whether it is time to send the new causes to a target that knows the alarm.
    pub(in crate::alarm::delivery) fn is_update_due(&self, target: &Target, now: Timestamp) -> bool {
        self.row.last_notification(&target.name).is_some_and(|last| {
            now.since(last.at) >= last.at.since(self.row.raised).clamp(UPDATE_DELAY_MIN, UPDATE_DELAY_MAX)
                && self.new_causes(target).iter().any(|cause| now.since(cause.since) >= SENDING_TIME)
        })
    }
}
