//! Tells people that schedules have recovered while other alarms keep their incident open. Programs get no such message,
//! because they would close the incident.
//!
//! Until that message is sent, the target takes the schedule to be failing, so a further failure is no news. After it, the
//! next failure is announced at once. Pacing the recoveries therefore also paces a schedule that flaps.

use std::sync::Arc;

use raftsman_domain::{AlarmRule, Timestamp};
use raftsman_state_machine::schema::alarm::AlarmTransition;

use super::{AlarmView, Notification, TargetIncident, UPDATE_DELAY_MAX, UPDATE_DELAY_MIN, message};

impl TargetIncident<'_> {
    /// Returns the message once no further schedule has recovered for a while, and the last message is old enough.
    pub(super) fn partial_recovery(
        &self,
        ongoing: &[Arc<AlarmView>],
        now: Timestamp,
    ) -> Option<Notification> {
        if ongoing.is_empty() {
            return None;
        }
        let is_reported = |it: &&Notification| {
            self.reports_recovery_of(&it.alarm) && self.last_transition(&it.alarm).is_some()
        };
        let recovered = Vec::from_iter(self.recovered.iter().filter(is_reported).cloned());
        let alarms = Vec::from_iter(recovered.iter().map(|it| Arc::clone(&it.alarm)));
        let times = || alarms.iter().filter_map(|alarm| alarm.row.recovered);
        let (first, last) = (times().min()?, times().max()?);
        let told = self.members.iter().filter(|alarm| !alarm.is_context());
        let told = told.filter_map(|alarm| Some(alarm.row.last_notification(&self.target.name)?.at)).max()?;
        let is_quiet = now.since(last) >= UPDATE_DELAY_MIN && now.since(told) >= self.pace_at(told);
        // One schedule that flaps must not hold back the recovery of the others forever.
        if !is_quiet && now.since(first) < UPDATE_DELAY_MAX {
            return None;
        }
        let mut message = message(&alarms, recovered)?;
        let report = message.incident.as_mut()?;
        report.remaining = ongoing.iter().filter(|alarm| alarm.row.is_raised()).cloned().collect();
        // The rows of the recovered alarms are replaced by their next failure, so the message is also recorded for the
        // remaining ones. That must not count as the delivery of anything that is new about them.
        let restated = report.remaining.iter().filter(|alarm| {
            self.last_transition(alarm).is_some()
                && alarm.silenced_until.is_none()
                && alarm.new_causes(self.target).is_empty()
        });
        report.covered.extend(restated.map(|alarm| self.cover(alarm, AlarmTransition::Raised)));
        Some(message)
    }

    /// Whether the alarm's recovery gets a message before the incident ends. It is no news if the target knows of the
    /// schedule, and that has failed again.
    pub(super) fn reports_recovery_of(&self, alarm: &AlarmView) -> bool {
        let is_successor = |other: &Arc<AlarmView>| {
            other.is_same_alarm(alarm) && other.job_id() == alarm.job_id() && other.row.id > alarm.row.id
        };
        let is_outdated = self.last_transition(alarm).is_some() && self.members.iter().any(is_successor);
        self.target.is_chat_or_mail() && alarm.rule == AlarmRule::JobFailed && !is_outdated
    }

    /// Whether no schedule has joined since a message repeated what still fails, as a partial recovery or a reminder does.
    pub(super) fn was_last_restated(&self) -> bool {
        let messages = self.members.iter().filter_map(|alarm| {
            let last = alarm.row.last_notification(&self.target.name)?;
            let is_restated = last.times > 1;
            let is_relevant = is_restated || alarm.rule == AlarmRule::JobFailed;
            (last.transition == AlarmTransition::Raised && is_relevant).then_some((last.at, is_restated))
        });
        messages.max().is_some_and(|(_, is_restated)| is_restated)
    }
}
