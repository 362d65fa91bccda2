//! Records the progress of delivery: in the log for the cluster's alarms, and on this node for its local ones.

use std::time::Duration;

use raftsman_domain::AlarmTarget;
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::alarm::AlarmRow;
use raftsman_state_machine::schema::alarm_delivery::AlarmOccasion;
use raftsman_state_machine::schema::command::{AlarmDelivery, AlarmsNotified};
use raftsman_state_machine::schema::limits::{ALARM_CHANGES_MAX, ALARM_TARGETS_MAX};
use raftsman_state_machine::schema::target::TARGETS_MAX;

use super::AlarmView;
use super::notification::Notification;
use crate::JobTracker;
use crate::alarm::SilenceView;
use crate::leader::AdmissionQueue;

/// The timeout for recording progress. If it expires, a notification may be sent again.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Records that the notifications were delivered. Until the record is committed, they may be sent again.
pub(super) async fn record_delivery(
    tracker: &JobTracker,
    target: &AlarmTarget,
    batch: &[Notification],
) -> anyhow::Result<()> {
    let now = tracker.now();
    for Notification { alarm, pending, .. } in batch.iter().filter(|notification| notification.alarm.local) {
        change_local(tracker, alarm, |row| {
            let targets_max = ALARM_TARGETS_MAX + TARGETS_MAX;
            if let Some(notified) =
                row.record_notification_of(row.id, target, pending.transition, now, targets_max)
            {
                *row = notified;
            }
        });
    }
    for command in delivery_commands(target, batch) {
        commit(tracker, command).await?;
    }
    Ok(())
}

pub(super) fn delivery_commands(target: &AlarmTarget, batch: &[Notification]) -> Vec<Command> {
    let delivery = |Notification { alarm, pending, .. }: &Notification| AlarmDelivery {
        rule: alarm.rule,
        subject: alarm.subject.clone(),
        id: alarm.row.id,
        target: target.clone(),
        transition: pending.transition,
    };
    let deliveries: Vec<_> = batch
        .iter()
        .filter(|notification| !notification.alarm.local)
        .flat_map(Notification::covered)
        .map(delivery)
        .collect();
    deliveries
        .chunks(ALARM_CHANGES_MAX)
        .map(|part| Command::AlarmsNotified(AlarmsNotified::new(part.to_vec())))
        .collect()
}

/// Records that no target needs these occasions, as far as they are local.
pub(super) fn finish_local(tracker: &JobTracker, finished: &[&AlarmView]) {
    for alarm in finished.iter().filter(|alarm| alarm.local) {
        change_local(tracker, alarm, AlarmRow::finish_delivery);
    }
}

/// Returns the command that does the same for the first of the replicated occasions.
pub(super) fn finish_command(finished: &[&AlarmView]) -> Option<Command> {
    let replicated = finished.iter().filter(|alarm| !alarm.local).take(ALARM_CHANGES_MAX);
    let mut command = AlarmsNotified::new(Vec::new());
    command.extension.finished = replicated
        .map(|alarm| AlarmOccasion { rule: alarm.rule, subject: alarm.subject.clone(), id: alarm.row.id })
        .collect();
    (!command.extension.finished.is_empty()).then_some(Command::AlarmsNotified(command))
}

/// Marks the local occasions that began and ended within a silence. The task that raises them reads no tables, so it
/// does not know the silences.
pub(super) fn apply_silences(tracker: &JobTracker, silences: &[SilenceView]) {
    tracker.alarms().local.send_if_modified(|local| {
        let unmarked = local.unfinished().filter(|(_, row)| !row.is_raised() && !row.silenced);
        let covered = unmarked.filter(|((rule, subject), row)| {
            silences.iter().any(|silence| silence.covers(*rule, subject) && silence.since <= row.raised)
        });
        let covered: Vec<_> = covered.map(|(key, row)| (key.clone(), row.id)).collect();
        for (key, id) in &covered {
            if let Some(row) = local.occasion(key, *id) {
                row.silenced = true;
            }
        }
        !covered.is_empty()
    });
}

pub(super) async fn commit(tracker: &JobTracker, command: Command) -> anyhow::Result<()> {
    tracker.command(AdmissionQueue::Completion, command, COMMIT_TIMEOUT).await?;
    Ok(())
}

fn change_local(tracker: &JobTracker, alarm: &AlarmView, change: impl FnOnce(&mut AlarmRow)) {
    let key = (alarm.rule, alarm.subject.clone());
    tracker.alarms().local.send_if_modified(|local| local.occasion(&key, alarm.row.id).map(change).is_some());
}
