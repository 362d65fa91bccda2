//! Strategies for the commands and rows of alarms and silences.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use raftsman_domain::{AlarmId, AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget};

use super::{identity, name, position, text, timestamp};
use crate::schema::alarm::{AlarmReading, AlarmRow, AlarmTransition, LastNotification, SilenceRow};
use crate::schema::command::{
    AlarmChange, AlarmDelivery, AlarmState, AlarmsNotified, Command, SetAlarms, SilenceAlarm,
};
use crate::schema::row::Row;

pub(super) fn alarm_rule() -> BoxedStrategy<AlarmRule> {
    // Only the rules of the first release, because the generated values appear in the golden bytes.
    prop::sample::select(&AlarmRule::ALL[..14]).boxed()
}

pub(super) fn subject() -> BoxedStrategy<AlarmSubject> {
    name(|text| AlarmSubject::new(text).unwrap()).boxed()
}

pub(super) fn target() -> BoxedStrategy<AlarmTarget> {
    name(|text| AlarmTarget::new(text).unwrap()).boxed()
}

fn alarm_id() -> BoxedStrategy<AlarmId> {
    position().prop_map(AlarmId).boxed()
}

fn alarm_event() -> BoxedStrategy<AlarmTransition> {
    prop::sample::select(vec![AlarmTransition::Raised, AlarmTransition::Recovered]).boxed()
}

pub(super) fn reading() -> BoxedStrategy<AlarmReading> {
    let severity = prop::sample::select(vec![AlarmSeverity::Warning, AlarmSeverity::Critical]);
    (severity, any::<i64>(), any::<i64>(), text())
        .prop_map(|(severity, value, threshold, text)| AlarmReading { severity, value, threshold, text })
        .boxed()
}

pub(super) fn alarm_command() -> BoxedStrategy<Command> {
    let to = prop_oneof![reading().prop_map(AlarmState::Raised), Just(AlarmState::Recovered)];
    let change =
        (alarm_rule(), subject(), to).prop_map(|(rule, subject, to)| AlarmChange { rule, subject, to });
    let notified = (alarm_rule(), subject(), alarm_id(), target(), alarm_event()).prop_map(
        |(rule, subject, id, target, event)| AlarmDelivery { rule, subject, id, target, transition: event },
    );
    let silence = (alarm_rule(), option::of(subject()), option::of(timestamp()), identity())
        .prop_map(|(rule, subject, until, by)| SilenceAlarm { rule, subject, until, by });
    prop_oneof![
        vec(change, 0..3).prop_map(|changes| Command::SetAlarms(SetAlarms { changes })),
        vec(notified, 0..3).prop_map(|notified| Command::AlarmsNotified(AlarmsNotified::new(notified))),
        silence.prop_map(Command::SilenceAlarm),
    ]
    .boxed()
}

pub(super) fn alarm_row() -> BoxedStrategy<Row> {
    let notified = (target(), alarm_event(), timestamp(), any::<u32>())
        .prop_map(|(target, event, at, times)| LastNotification { target, transition: event, at, times });
    let alarm = (
        alarm_id(),
        timestamp(),
        option::of(timestamp()),
        timestamp(),
        reading(),
        any::<bool>(),
        vec(notified, 0..3),
    );
    let alarm = alarm.prop_map(|(id, raised, recovered, seen, reading, silenced, notified)| {
        let extension = Default::default();
        Row::Alarm(Box::new(AlarmRow { id, raised, recovered, seen, reading, silenced, notified, extension }))
    });
    let silence = (timestamp(), timestamp(), identity())
        .prop_map(|(since, until, by)| Row::Silence(Box::new(SilenceRow { since, until, by })));
    prop_oneof![alarm, silence].boxed()
}
