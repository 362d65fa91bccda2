//! Turns the notifications that wait for a target into one for the start of each incident, its updates and reminders, and
//! one for its end. Only the alarms that the target may see count. Pure: the queue and the time are inputs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::{AlarmId, AlarmRule, Millis, Timestamp};
use raftsman_state_machine::BaseError;
use raftsman_state_machine::schema::alarm::{AlarmTransition, PendingNotification};
use raftsman_state_machine::schema::target::TargetFormat;

use super::super::notification::{IncidentReport, Notification};
use super::super::queue::{Queue, Recipient};
use super::super::snapshot::Snapshot;
use super::super::{AlarmOptions, ending};
use super::new_causes::{UPDATE_DELAY_MAX, UPDATE_DELAY_MIN};
use super::{AlarmView, Role};
use crate::node_state::alarm_targets::Target;

mod partial_recovery;

/// What a target's next round has to do.
#[derive(Clone, Debug, Default)]
pub(in crate::alarm::delivery) struct Outbox {
    pub(in crate::alarm::delivery) messages: Vec<Notification>,
    /// Changes within incidents that the target already knows. They are recorded as delivered, in this order, and not sent.
    pub(in crate::alarm::delivery) absorbed: Vec<Notification>,
}

impl Outbox {
    /// A new incident is held back until it is `gather_for` old, so that its message lists more than the first job.
    pub(in crate::alarm::delivery) fn of(
        queue: &Queue,
        to: Recipient<'_>,
        options: &AlarmOptions,
        (now, gather_for): (Timestamp, Millis),
    ) -> Outbox {
        let mut outbox = Outbox::default();
        let mut incidents = BTreeMap::<AlarmId, TargetIncident<'_>>::new();
        for notification in queue.pending(to, options, now) {
            let alarm = &notification.alarm;
            if alarm.silenced_until.is_some() || queue.awaits_incident(alarm) {
                continue;
            }
            let Some(incident) = alarm.incident().filter(|_| to.target.takes_incidents()) else {
                outbox.messages.push(notification);
                continue;
            };
            let incident = incidents.entry(incident.id).or_insert_with(|| TargetIncident::new(to.target));
            incident.add(notification);
        }
        for alarm in queue.with_finished_members() {
            if let Some(incident) = alarm.incident().and_then(|incident| incidents.get_mut(&incident.id))
                && alarm.row.last_notification(&to.target.name).is_some()
            {
                incident.members.push(Arc::clone(alarm));
            }
        }
        let first_ungrouped = queue.ungrouped().map(|alarm| alarm.row.raised).min();
        for mut incident in incidents.into_values() {
            incident.members.sort_by_key(|it| {
                // A tripped breaker explains the failures, so it heads the messages until its reset is known.
                let last = it.row.last_notification(&to.target.name).map(|last| last.transition);
                let leads = it.is_trip() && last != Some(AlarmTransition::Recovered);
                (!leads, Role::of(it.rule), Reverse(it.row.reading.severity), it.rule, it.row.id)
            });
            incident.members.dedup_by_key(|alarm| alarm.row.id);
            let is_young =
                |alarm: &Arc<AlarmView>| now.since(alarm.row.raised) < delay(alarm.rule, gather_for, options);
            // An alarm that was raised before a recovery may still join the incident, which is then not over.
            let may_grow = first_ungrouped.is_some()
                && incident.recovered.iter().any(|it| it.alarm.row.recovered >= first_ungrouped);
            if !may_grow && !incident.members.iter().all(is_young) {
                incident.fill(&mut outbox, now, gather_for);
            }
        }
        outbox
    }

    /// Whether [`Outbox::absorb_ends_without_news`] has anything to check.
    pub(in crate::alarm::delivery) fn has_timed_end(&self, target: &Target) -> bool {
        self.messages.iter().any(|message| is_timed_end(message, target))
    }

    /// Drops the ends that say only that no further job has failed for a while, although the failures are still open.
    pub(in crate::alarm::delivery) fn absorb_ends_without_news(
        &mut self,
        snapshot: &Snapshot<'_>,
        target: &Target,
    ) -> Result<(), BaseError> {
        for message in std::mem::take(&mut self.messages) {
            if is_timed_end(&message, target)
                && ending::of(snapshot, target, message.alarms())?.open_failures > Some(0)
            {
                self.absorbed.push(message);
            } else {
                self.messages.push(message);
            }
        }
        Ok(())
    }
}

/// Whether the message tells people that alarms about one-shot jobs have timed out, all of which they know already.
fn is_timed_end(message: &Notification, target: &Target) -> bool {
    let is_end = message.incident.is_some() && message.pending.transition == AlarmTransition::Recovered;
    if !is_end || !target.is_chat_or_mail() {
        return false;
    }
    let alarms = Vec::from_iter(message.alarms().iter().filter(|alarm| !alarm.is_context()));
    let notified = |alarm: &&Arc<AlarmView>| Some(alarm.row.last_notification(&target.name)?.at);
    // An alarm that joined after the last message was recorded as delivered, but only the end names it.
    let Some(last_message) = alarms.iter().map(notified).min().flatten() else { return false };
    alarms.iter().all(|alarm| {
        alarm.is_rate() && alarm.row.raised <= last_message && alarm.new_causes(target).is_empty()
    })
}

/// Returns how long an alarm of the rule waits for others with its cause.
fn delay(rule: AlarmRule, gather_for: Millis, options: &AlarmOptions) -> Millis {
    if gather_for.is_zero() || Role::of(rule) == Role::Alone {
        Millis::ZERO
    } else if rule == AlarmRule::TaskTrackerOffline {
        // If work is waiting, the critical `no_tasktracker` is about to follow.
        Millis::new(
            gather_for.get().saturating_add(Millis::from(options.thresholds.no_tasktracker_after).get()),
        )
    } else {
        gather_for
    }
}

/// An incident as one target sees it.
struct TargetIncident<'a> {
    target: &'a Target,
    members: Vec<Arc<AlarmView>>,
    raised: Vec<Notification>,
    reminders: Vec<Notification>,
    recovered: Vec<Notification>,
}

impl<'a> TargetIncident<'a> {
    fn new(target: &'a Target) -> TargetIncident<'a> {
        TargetIncident {
            target,
            members: Vec::new(),
            raised: Vec::new(),
            reminders: Vec::new(),
            recovered: Vec::new(),
        }
    }

    fn add(&mut self, notification: Notification) {
        self.members.push(Arc::clone(&notification.alarm));
        match (notification.pending.transition, notification.pending.times) {
            (AlarmTransition::Raised, 0) => self.raised.push(notification),
            (AlarmTransition::Raised, _) => self.reminders.push(notification),
            (AlarmTransition::Recovered, _) => self.recovered.push(notification),
        }
    }

    fn fill(mut self, outbox: &mut Outbox, now: Timestamp, gather_for: Millis) {
        let ongoing = self.ongoing();
        let is_announced = self.is_announced();
        if is_announced {
            outbox.messages.extend(self.take_first_trip());
            outbox.messages.extend(self.take_reset(&ongoing));
        }
        let is_reminder_due =
            self.reminders.iter().any(|due| ongoing.iter().any(|it| it.row.id == due.alarm.row.id));
        let (joined, unnamed): (Vec<_>, Vec<_>) = self
            .raised
            .iter()
            .cloned()
            .partition(|raised| is_announced && self.needs_update(&raised.alarm, &ongoing));
        if is_announced {
            outbox.absorbed.extend(unnamed);
            if !is_reminder_due {
                let update = self.update(&joined, now, gather_for);
                outbox.messages.extend(update.or_else(|| self.partial_recovery(&ongoing, now)));
            }
        } else {
            outbox.messages.extend(message(&self.members, self.raised.clone()));
        }
        if ongoing.is_empty() && !self.recovered.is_empty() {
            let context = self.members.iter().filter(|alarm| alarm.row.is_raised());
            let closed = context.map(|alarm| self.cover(alarm, AlarmTransition::Recovered));
            outbox
                .messages
                .extend(message(&self.members, self.recovered.iter().cloned().chain(closed).collect()));
        }
        // Unless an ongoing alarm is going to report the end, the recoveries wait for it.
        let is_known = |alarm: &Arc<AlarmView>| joined.iter().all(|it| it.alarm.row.id != alarm.row.id);
        if is_announced && ongoing.iter().any(|alarm| alarm.row.notifies_recovery() && is_known(alarm)) {
            let unreported = self.recovered.iter().filter(|it| !self.reports_recovery_of(&it.alarm));
            outbox.absorbed.extend(unreported.cloned());
        }
        if is_announced && is_reminder_due {
            let mut audible: Vec<_> =
                ongoing.into_iter().filter(|alarm| alarm.silenced_until.is_none()).collect();
            // The message describes its first alarm.
            audible.sort_by_key(|alarm| !alarm.is_update_due(self.target, now));
            let covered = audible.iter().map(|alarm| self.cover(alarm, AlarmTransition::Raised)).collect();
            outbox.messages.extend(message(&audible, covered));
        }
    }

    /// Returns the notification with which a message about the incident is recorded for one of its alarms.
    fn cover(&self, alarm: &Arc<AlarmView>, transition: AlarmTransition) -> Notification {
        let last =
            alarm.row.last_notification(&self.target.name).filter(|last| last.transition == transition);
        let times = last.map_or(0, |last| last.times);
        Notification::new(Arc::clone(alarm), PendingNotification { transition, times })
    }

    /// Returns the update about the trip of a gate, unless the target knows that the gate has tripped keys.
    fn take_first_trip(&mut self) -> Option<Notification> {
        let is_known = |alarm: &Arc<AlarmView>| {
            alarm.is_trip() && alarm.row.is_raised() && self.last_transition(alarm).is_some()
        };
        if self.members.iter().any(is_known) {
            return None;
        }
        let mut update = take_trips(&mut self.raised)?;
        update.incident.as_mut()?.is_update = true;
        Some(update)
    }

    /// Returns the message that a gate's breakers have reset while other alarms keep the incident open. Only people get it,
    /// because a program would close the incident.
    fn take_reset(&mut self, ongoing: &[Arc<AlarmView>]) -> Option<Notification> {
        if !self.target.is_chat_or_mail() || ongoing.is_empty() || ongoing.iter().any(|it| it.is_trip()) {
            return None;
        }
        take_trips(&mut self.recovered)
    }

    /// A schedule stays failed until its next run, which may be a month away, so people must learn its name. The same goes
    /// for a tripped key that has an alarm of its own, because its jobs have another owner.
    fn needs_update(&self, alarm: &AlarmView, ongoing: &[Arc<AlarmView>]) -> bool {
        if alarm.is_trip() {
            return alarm.row.is_raised() && !alarm.row.extension.causes.is_empty();
        }
        let names_job = |member: &Arc<AlarmView>| {
            let is_known = member.row.is_raised() && self.last_transition(member).is_some()
                || member.is_same_alarm(alarm) && member.row.owes_recovery_to(&self.target.name);
            member.job_id() == alarm.job_id() && is_known
        };
        self.target.is_chat_or_mail()
            && alarm.rule == AlarmRule::JobFailed
            && !ongoing.is_empty()
            && !self.members.iter().any(names_job)
    }

    /// Returns the message about the schedules and keys that have joined, once the first of them has waited long enough.
    /// A new outage waits only as long as a new incident.
    fn update(&self, joined: &[Notification], now: Timestamp, gather_for: Millis) -> Option<Notification> {
        let mut alarms = Vec::from_iter(joined.iter().map(|notification| Arc::clone(&notification.alarm)));
        alarms.sort_by_key(|alarm| alarm.row.raised);
        let first = alarms.first()?.row.raised;
        let is_new_outage =
            self.was_last_restated() && alarms.iter().any(|it| it.rule == AlarmRule::JobFailed);
        if now.since(first) < if is_new_outage { gather_for } else { self.pace_at(first) } {
            return None;
        }
        if is_new_outage {
            // These alarms decide the severity, as in a first message.
            alarms.extend(self.members.iter().filter(|it| it.is_context() && it.row.is_raised()).cloned());
        }
        let mut update = message(&alarms, joined.to_vec())?;
        update.incident.as_mut()?.is_update = true;
        Some(update)
    }

    /// Returns how long the next message waits, which grows with the age that the incident has at the given time.
    fn pace_at(&self, time: Timestamp) -> Millis {
        let began = self.members.iter().map(|alarm| alarm.row.raised).fold(time, Ord::min);
        time.since(began).clamp(UPDATE_DELAY_MIN, UPDATE_DELAY_MAX)
    }

    /// Returns the alarms that keep the incident open. They include those whose recovery a silence holds back.
    fn ongoing(&self) -> Vec<Arc<AlarmView>> {
        let is_all_context = self.members.iter().all(|alarm| alarm.is_context());
        let is_ongoing = |alarm: &&Arc<AlarmView>| {
            let is_open = match self.last_transition(alarm) {
                Some(AlarmTransition::Recovered) => false,
                _ => {
                    alarm.row.is_raised()
                        || alarm.silenced_until.is_some() && alarm.row.owes_recovery_to(&self.target.name)
                }
            };
            is_open && (is_all_context || !alarm.is_context())
        };
        self.members.iter().filter(is_ongoing).cloned().collect()
    }

    /// Whether the target knows that the incident is open. PagerDuty also has to know its severity, which decides who is
    /// paged. The event that raises it has the same key, so it opens no second incident.
    fn is_announced(&self) -> bool {
        let is_open = |alarm: &Arc<AlarmView>| {
            alarm.row.owes_recovery_to(&self.target.name)
                || alarm.row.is_raised() && self.last_transition(alarm) == Some(AlarmTransition::Raised)
        };
        let known = self.members.iter().filter(|alarm| self.last_transition(alarm).is_some());
        let is_worse = self.raised.iter().map(Notification::severity).max()
            > known.map(|it| it.row.reading.severity).max();
        self.members.iter().any(is_open)
            && !(is_worse && self.target.settings.format == TargetFormat::PagerDuty)
    }

    fn last_transition(&self, alarm: &AlarmView) -> Option<AlarmTransition> {
        alarm.row.last_notification(&self.target.name).map(|last| last.transition)
    }
}

/// Removes the notifications about tripped keys, and returns the one that stands for them.
fn take_trips(pending: &mut Vec<Notification>) -> Option<Notification> {
    let trips = Vec::from_iter(pending.extract_if(.., |notification| notification.alarm.is_trip()));
    message(&Vec::from_iter(trips.iter().map(|notification| Arc::clone(&notification.alarm))), trips)
}

/// Returns the notification that stands for `covered`, if there are any.
fn message(members: &[Arc<AlarmView>], mut covered: Vec<Notification>) -> Option<Notification> {
    // The oldest comes first, because it gives the message an id that later alarms do not change.
    covered.sort_by_key(|notification| notification.alarm.row.id);
    let pending = covered.first()?.pending;
    // A warning is headed by a job that still has the problem.
    let unresolved = members.iter().find(|alarm| alarm.row.is_raised() && !alarm.is_context());
    let mut message = Notification::new(Arc::clone(unresolved.or(members.first())?), pending);
    message.merged = covered.iter().map(|notification| notification.merged).sum();
    message.incident = Some(IncidentReport {
        members: members.to_vec(),
        covered,
        jobs: Vec::new(),
        has_more_jobs: false,
        is_update: false,
        remaining: Vec::new(),
    });
    Some(message)
}
