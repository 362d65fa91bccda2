//! The queue of notifications: the earlier occasions of alarms that some target may still need.
//!
//! An occasion enters the queue only when its row is about to be overwritten or deleted, so refreshing an alarm costs
//! nothing here. It leaves when the leader reports that its delivery is finished. A full queue merges occasions into a
//! later one of the same alarm, and never rejects a command. `docs/decisions/job-alarms.md` explains the design.

use raftsman_domain::{AlarmRule, AlarmSubject};

use crate::ReadRows;
use crate::schema::alarm::{AlarmRow, SilenceRow};
use crate::schema::alarm_delivery::{AlarmOccasion, DeliveryState};
use crate::schema::key::Key;
use crate::schema::level::{HEALTH, Rule};
use crate::schema::limits::{
    ALARM_QUEUE_MAX, ALARM_QUEUE_MERGE_FROM, ALARM_QUEUE_PER_ALARM_MAX, ALARM_RETENTION, EXPIRE_MAX,
    SILENCE_MAX,
};
use crate::schema::pause::ClusterPause;
use crate::schema::row::{Hold, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the row after recovery, or `None` if the alarm had already recovered.
pub(crate) fn recover(
    change: &Change<'_>,
    rule: AlarmRule,
    subject: &AlarmSubject,
    row: &AlarmRow,
) -> Result<Option<AlarmRow>, BaseError> {
    let (now, has_queue) = (change.now(), change.feature_level() >= HEALTH);
    // Before the silence began, a notification may have been due, or sent without being recorded.
    let covers =
        |silence: Box<SilenceRow>| silence.until > now && (!has_queue || silence.since <= row.raised);
    let is_silenced = |rule, subject: &AlarmSubject| -> Result<bool, BaseError> {
        Ok(change.silence(rule, Some(subject))?.is_some_and(covers)
            || change.silence(rule, None)?.is_some_and(covers))
    };
    let group = row.dead_run_subject(rule);
    let own_group = row.group_subject(subject).filter(|_| change.feature_level() >= HEALTH);
    let has_incidents = Rule::AlarmsFormIncidents.applies_at(change.feature_level());
    let covers_all = |all: Hold| all.since <= row.raised && all.until().is_none_or(|until| until > now);
    let silenced = change.cluster_pause(ClusterPause::Alarms)?.is_some_and(covers_all)
        || is_silenced(rule, subject)?
        || row
            .main_subject(rule, subject)
            .filter(|_| has_incidents)
            .map_or(Ok(false), |main| is_silenced(rule, &main))?
        || own_group.as_ref().map_or(Ok(false), |group| is_silenced(rule, group))?
        || group.as_ref().map_or(Ok(false), |group| is_silenced(AlarmRule::DeadRun, group))?;
    let Some(mut row) = row.recover(now, silenced) else { return Ok(None) };
    if has_queue {
        row.extension.delivery = DeliveryState::Pending;
    }
    Ok(Some(row))
}

/// Keeps the recovered occasion that `successor` is about to overwrite.
pub(crate) fn on_replaced(
    change: &mut Change<'_>,
    (rule, subject): (AlarmRule, &AlarmSubject),
    replaced: AlarmRow,
    successor: &mut AlarmRow,
) -> Result<(), BaseError> {
    if !needs_delivery(change, &replaced) {
        return Ok(());
    }
    if len(change) >= ALARM_QUEUE_MERGE_FROM {
        successor.merge(&replaced);
        return Ok(());
    }
    push(change, rule, subject, replaced)
}

/// Deletes a recovered alarm, and keeps its occasion in the queue. Returns false if the queue has no room for it.
pub(crate) fn evict(change: &mut Change<'_>, key: Key) -> Result<bool, BaseError> {
    if let (Key::Alarm(rule, subject), Some(Row::Alarm(row))) = (&key, change.get(&key)?)
        && needs_delivery(change, &row)
    {
        if len(change) >= ALARM_QUEUE_MAX {
            return Ok(false);
        }
        push(change, *rule, subject, *row)?;
    }
    change.delete(key).map(|()| true)
}

/// Returns the key and the row of an occasion, whether it is the current one or in the queue.
pub(crate) fn find(
    change: &Change<'_>,
    occasion: &AlarmOccasion,
) -> Result<Option<(Key, AlarmRow)>, BaseError> {
    let AlarmOccasion { rule, subject, id } = occasion;
    match change.alarm(*rule, subject)? {
        Some(row) if row.id == *id => Ok(Some((Key::Alarm(*rule, subject.clone()), *row))),
        Some(_) | None => {
            let queued = queued(change, Key::queued_alarms_of(*rule, subject))?;
            Ok(queued.into_iter().find(|(_, row)| row.id == *id))
        }
    }
}

/// Records that no target needs a recovered occasion any more.
pub(crate) fn finish(change: &mut Change<'_>, occasion: &AlarmOccasion) -> Result<(), BaseError> {
    match find(change, occasion)? {
        Some((key @ Key::QueuedAlarm(..), _)) => remove(change, key),
        Some((key, mut row)) if !row.is_raised() => {
            row.finish_delivery();
            change.put_untyped(key, Row::Alarm(Box::new(row)))
        }
        Some(_) | None => Ok(()),
    }
}

/// Drops the occasions that could not be delivered in time. A recovery outlasts the longest silence.
pub(crate) fn purge(change: &mut Change<'_>) -> Result<(), BaseError> {
    let cutoff = change.now() - ALARM_RETENTION;
    let is_old = |row: &AlarmRow| {
        row.recovered.is_some_and(|at| at < cutoff && (!row.owes_recovery() || at < cutoff - SILENCE_MAX))
    };
    let old = queued(change, Key::queued_alarms())?.into_iter().filter(|(_, row)| is_old(row));
    old.take(EXPIRE_MAX).try_for_each(|(key, _)| remove(change, key))
}

fn needs_delivery(change: &Change<'_>, row: &AlarmRow) -> bool {
    change.feature_level() >= HEALTH && row.needs_delivery()
}

/// Appends an occasion. If the alarm then has too many, its oldest is merged, because a target that keeps up has
/// already received that one.
fn push(
    change: &mut Change<'_>,
    rule: AlarmRule,
    subject: &AlarmSubject,
    row: AlarmRow,
) -> Result<(), BaseError> {
    let mut earlier = queued(change, Key::queued_alarms_of(rule, subject))?;
    let number = match earlier.last() {
        Some((Key::QueuedAlarm(_, _, last), _)) => last + 1,
        Some(_) | None => 0,
    };
    if earlier.len() >= ALARM_QUEUE_PER_ALARM_MAX {
        let ((next_key, mut next), (oldest_key, oldest)) = (earlier.swap_remove(1), earlier.swap_remove(0));
        next.merge(&oldest);
        change.put_untyped(next_key, Row::Alarm(Box::new(next)))?;
        remove(change, oldest_key)?;
    }
    change.meta_extension().queued_alarms += 1;
    change.put_untyped(Key::QueuedAlarm(rule, subject.clone(), number), Row::Alarm(Box::new(row)))
}

fn remove(change: &mut Change<'_>, key: Key) -> Result<(), BaseError> {
    change.meta_extension().queued_alarms -= 1;
    change.delete(key)
}

fn len(change: &Change<'_>) -> usize {
    change.queued_alarms() as usize
}

fn queued(change: &Change<'_>, (from, to): (Key, Key)) -> Result<Vec<(Key, AlarmRow)>, BaseError> {
    if len(change) == 0 {
        return Ok(Vec::new());
    }
    let rows = change.scan(&from, &to, ALARM_QUEUE_MAX)?.into_iter();
    Ok(rows
        .filter_map(|(key, row)| if let Row::Alarm(row) = row { Some((key, *row)) } else { None })
        .collect())
}
