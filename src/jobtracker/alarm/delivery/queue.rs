//! Finds the notifications that wait for a target, and the occasions that no target needs any more. Pure: the rows and
//! the time are inputs.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{Millis, Timestamp};
use raftsman_state_machine::schema::alarm::{AlarmRow, AlarmTransition, PendingNotification};
use raftsman_state_machine::schema::alarm_delivery::DeliveryState;
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{BaseError, Key, Rows};

use super::notification::Notification;
use super::{AlarmOptions, AlarmView, route};
use crate::alarm::view::{self, SilenceView};
use crate::node_state::alarm_targets::Target;
use crate::node_state::local_alarms::LocalAlarms;

/// The occasions that targets may still need.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    /// Those of one alarm are adjacent, oldest first.
    occasions: Vec<Arc<AlarmView>>,
    /// The other members of their incidents, which no target needs any more.
    finished_members: Vec<Arc<AlarmView>>,
}

/// A target that does not need the alarms that recovered before `since`, unless it was notified of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recipient<'a> {
    pub(super) target: &'a Target,
    pub(super) since: Timestamp,
}

impl Queue {
    /// Reads the replicated alarms. It includes those of disabled rules, whose recoveries may still be needed.
    pub(super) fn read(rows: &Rows<'_>, options: &AlarmOptions, now: Timestamp) -> Result<Queue, BaseError> {
        let mut occasions = Vec::new();
        for (from, to) in [Key::queued_alarms(), Key::alarms()] {
            for row in rows.scan(Bound::Included(&from), &to) {
                if let (Key::QueuedAlarm(rule, subject, _) | Key::Alarm(rule, subject), Row::Alarm(mut row)) =
                    row?
                    && (row.extension.delivery != DeliveryState::Finished || row.extension.incident.is_some())
                {
                    if rule.is_about_jobs() {
                        row.reading.severity = options.severity(rule);
                    }
                    occasions.push(((rule, subject), *row));
                }
            }
        }
        let (mut finished, mut occasions): (Vec<_>, Vec<_>) =
            occasions.into_iter().partition(|(_, row)| row.extension.delivery == DeliveryState::Finished);
        let incident = |row: &AlarmRow| row.extension.incident.as_ref().map(|incident| incident.id);
        let unfinished: BTreeSet<_> = occasions.iter().map(|(_, row)| incident(row)).collect();
        finished.retain(|(_, row)| unfinished.contains(&incident(row)));
        // The sort is stable, so the current occasion stays behind the earlier ones.
        occasions.sort_by(|(a, _), (b, _)| a.cmp(b));
        Ok(Queue {
            occasions: view::views(occasions, false, &view::silences(rows, now)?).map(Arc::new).collect(),
            finished_members: view::views(finished, false, &[]).map(Arc::new).collect(),
        })
    }

    pub(super) fn with_finished_members(&self) -> impl Iterator<Item = &Arc<AlarmView>> {
        self.occasions.iter().chain(&self.finished_members)
    }

    /// Returns the occasions that are not sent until the leader has assigned them to incidents.
    pub(super) fn ungrouped(&self) -> impl Iterator<Item = &AlarmView> {
        self.occasions.iter().map(Arc::as_ref).filter(|alarm| self.awaits_incident(alarm))
    }

    pub(super) fn awaits_incident(&self, alarm: &AlarmView) -> bool {
        alarm.needs_incident()
    }

    pub(super) fn add_local(&mut self, alarms: &LocalAlarms, silences: &[SilenceView]) {
        let occasions = alarms.unfinished().map(|(key, row)| (key.clone(), row.clone()));
        self.occasions.extend(view::views(occasions, true, silences).map(Arc::new));
    }

    /// Returns the notifications that wait for the recipient, in order. It includes those that a silence holds back.
    pub(super) fn pending(
        &self,
        to: Recipient<'_>,
        options: &AlarmOptions,
        now: Timestamp,
    ) -> Vec<Notification> {
        let mut all = Vec::new();
        for occasions in self.alarms() {
            all.extend(pending_of(occasions, to, options, now).map(|(position, pending)| {
                let alarm = Arc::clone(&occasions[position]);
                let is_raise = pending.transition == AlarmTransition::Raised;
                let merged = if is_raise { alarm.row.merged_for(&to.target.name) } else { 0 };
                Notification { merged, ..Notification::new(alarm, pending) }
            }));
        }
        all
    }

    /// Returns the recovered occasions that no recipient needs. The recipients were read at the time `known_at`, so a
    /// later recovery may concern a target that is not among them. The occasions of an alarm finish in order.
    pub(super) fn finished(
        &self,
        (recipients, known_at): (&[Recipient<'_>], Timestamp),
        options: &AlarmOptions,
        now: Timestamp,
    ) -> Vec<&AlarmView> {
        let mut finished = Vec::new();
        for occasions in self.alarms() {
            let is_over = |alarm: &&Arc<AlarmView>| alarm.row.recovered.is_some_and(|at| at <= known_at);
            let over = occasions.iter().take_while(is_over).count();
            if over > 0 {
                let needed =
                    recipients.iter().filter_map(|to| pending_of(occasions, *to, options, now).next());
                let end = needed.map(|(position, _)| position).fold(over, usize::min);
                finished.extend(occasions[..end].iter().map(Arc::as_ref));
            }
        }
        finished
    }

    fn alarms(&self) -> impl Iterator<Item = &[Arc<AlarmView>]> {
        self.occasions.chunk_by(|a, b| a.is_same_alarm(b))
    }
}

/// Returns the pending notifications about one alarm, each with the position of its occasion.
///
/// A target can pass over an occasion by rejecting it or through a change of its route. Such an occasion is not sent after
/// a later one, because its recovery has the same key and would close that one. Each incident has a key of its own.
fn pending_of(
    occasions: &[Arc<AlarmView>],
    to: Recipient<'_>,
    options: &AlarmOptions,
    now: Timestamp,
) -> impl Iterator<Item = (usize, PendingNotification)> {
    let name = &to.target.name;
    let reached = occasions.iter().rposition(|alarm| alarm.row.last_notification(name).is_some());
    let current = occasions.iter().enumerate().filter(move |(position, alarm)| {
        Some(*position) >= reached || to.target.takes_incidents() && alarm.incident().is_some()
    });
    current.flat_map(move |(position, alarm)| {
        let is_routed = || route::is_routed(to.target, to.since, alarm, options);
        // An update is a reminder that is due at once. Plain webhooks get one event for each transition.
        let is_update_due = to.target.takes_incidents() && alarm.is_update_due(to.target, now);
        let repeat = if is_update_due { Millis::new(1) } else { options.repeat_every };
        let pending = alarm.row.pending_notifications(name, is_routed, now, repeat);
        pending.into_iter().map(move |pending| (position, pending))
    })
}

#[cfg(test)]
mod tests;
