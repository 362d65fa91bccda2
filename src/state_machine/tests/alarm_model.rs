//! A reference model of alarms and silences, written as simply as possible. It does not model the limit on
//! subjects per rule or the alarms about jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;

use raftsman_domain::{AlarmId, AlarmRule, AlarmSubject, Millis, Timestamp};

use crate::schema::alarm::AlarmTransition;
use crate::schema::command::{AlarmChange, AlarmDelivery, AlarmState, SilenceAlarm};
use crate::schema::level::HEALTH;
use crate::schema::row::Row;
use crate::{Key, StateMachine};

const WEEK: Millis = Millis::from_secs(7 * 24 * 3600);

#[derive(Debug, Default)]
pub(super) struct Alarms {
    alarms: BTreeMap<(AlarmRule, AlarmSubject), Alarm>,
    silences: BTreeMap<(AlarmRule, Option<AlarmSubject>), Range<Timestamp>>,
    pub(super) all_silenced: Option<Range<Timestamp>>,
}

#[derive(Debug)]
struct Alarm {
    id: AlarmId,
    since: Timestamp,
    value: i64,
    recovered: Option<Timestamp>,
    silenced: bool,
    /// The targets that were notified that the alarm was raised, and those that were notified of its
    /// recovery.
    notified_raised: BTreeSet<String>,
    notified_recovered: BTreeSet<String>,
}

impl Alarms {
    /// Applies an alarm change. Returns whether it consumed `id`.
    pub(super) fn change(&mut self, level: u32, now: Timestamp, id: AlarmId, change: &AlarmChange) -> bool {
        let key = (change.rule, change.subject.clone());
        let existing = self.alarms.get_mut(&key).filter(|alarm| alarm.recovered.is_none());
        match (&change.to, existing) {
            (AlarmState::Raised(reading), Some(existing)) => {
                existing.value = reading.value;
                false
            }
            (AlarmState::Raised(reading), None) => {
                let (notified_raised, notified_recovered) = (BTreeSet::new(), BTreeSet::new());
                let value = reading.value;
                let alarm = Alarm {
                    id,
                    since: now,
                    value,
                    recovered: None,
                    silenced: false,
                    notified_raised,
                    notified_recovered,
                };
                self.alarms.insert(key, alarm);
                true
            }
            (AlarmState::Recovered, Some(existing)) => {
                let covers = |subject: Option<AlarmSubject>| {
                    self.silences.get(&(change.rule, subject)).is_some_and(|silence| {
                        silence.end > now && (level < HEALTH || silence.start <= existing.since)
                    })
                };
                let covers_all = |all: &Range<Timestamp>| all.end > now && all.start <= existing.since;
                existing.silenced = self.all_silenced.as_ref().is_some_and(covers_all)
                    || covers(None)
                    || covers(Some(change.subject.clone()));
                existing.recovered = Some(now);
                false
            }
            (AlarmState::Recovered, None) => false,
        }
    }

    pub(super) fn record_notification(&mut self, notification: &AlarmDelivery) {
        let key = (notification.rule, notification.subject.clone());
        let Some(alarm) = self.alarms.get_mut(&key).filter(|alarm| alarm.id == notification.id) else {
            return;
        };
        let targets = match notification.transition {
            AlarmTransition::Raised => &mut alarm.notified_raised,
            AlarmTransition::Recovered => &mut alarm.notified_recovered,
        };
        targets.insert(notification.target.to_string());
    }

    pub(super) fn silence(&mut self, level: u32, now: Timestamp, silence: &SilenceAlarm) {
        let key = (silence.rule, silence.subject.clone());
        let extended = self.silences.get(&key).filter(|old| old.end > now && level >= HEALTH);
        let start = extended.map_or(now, |old| old.start);
        match silence.until {
            Some(until) if until > now => self.silences.insert(key, start..until),
            Some(_) | None => self.silences.remove(&key),
        };
    }

    /// Returns whether the silence has changed.
    pub(super) fn silence_all(&mut self, now: Timestamp, until: Timestamp) -> bool {
        let start = self.all_silenced.as_ref().filter(|old| old.end > now).map_or(now, |old| old.start);
        self.all_silenced.replace(start..until) != Some(start..until)
    }

    pub(super) fn expire(&mut self, now: Timestamp) {
        self.alarms.retain(|_, alarm| alarm.recovered.is_none_or(|recovered| recovered >= now - WEEK));
        self.silences.retain(|_, silence| silence.end > now);
    }

    pub(super) fn id_of(&self, rule: AlarmRule, subject: &AlarmSubject) -> Option<AlarmId> {
        self.alarms.get(&(rule, subject.clone())).map(|alarm| alarm.id)
    }

    pub(super) fn view(&self) -> String {
        let mut text = String::new();
        for ((rule, subject), alarm) in &self.alarms {
            let Alarm { id, since, value, recovered, silenced, notified_raised, notified_recovered } = alarm;
            let only_raised: BTreeSet<_> = notified_raised.difference(notified_recovered).collect();
            writeln!(text, "{rule} {subject} {id} {since} {value} {recovered:?} {silenced} {only_raised:?} {notified_recovered:?}")
                .unwrap();
        }
        for ((rule, subject), Range { end: until, .. }) in &self.silences {
            writeln!(text, "silence {rule} {subject:?} {until}").unwrap();
        }
        text
    }
}

/// Formats the state machine's alarm rows like [`Alarms::view`].
pub(super) fn view_of(machine: &StateMachine) -> String {
    let mut text = String::new();
    let ((from, _), (_, end)) = (Key::alarms(), Key::silences());
    for row in machine.tables().scan(std::ops::Bound::Included(&from), &end) {
        match row.unwrap() {
            (Key::Alarm(rule, _), _) if rule.is_about_jobs() => {}
            (Key::Alarm(rule, subject), Row::Alarm(row)) => {
                let notified = |event| -> BTreeSet<String> {
                    row.notified
                        .iter()
                        .filter(|notification| notification.transition == event)
                        .map(|notification| notification.target.to_string())
                        .collect()
                };
                let (id, since, value) = (row.id, row.raised, row.reading.value);
                let (recovered, silenced) = (row.recovered, row.silenced);
                let (raised_targets, end) =
                    (notified(AlarmTransition::Raised), notified(AlarmTransition::Recovered));
                writeln!(
                    text,
                    "{rule} {subject} {id} {since} {value} {recovered:?} {silenced} {raised_targets:?} {end:?}"
                )
                .unwrap();
            }
            (Key::Silence(rule, subject), Row::Silence(row)) => {
                writeln!(text, "silence {rule} {subject:?} {}", row.until).unwrap();
            }
            other => panic!("expected an alarm or a silence, found {other:?}"),
        }
    }
    text
}
