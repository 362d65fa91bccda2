//! The limits on stored notification targets and on the notifications that an alarm records.

use raftsman_domain::{AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget};

use super::webhook;
use crate::fixture::Fixture;
use crate::schema::alarm::{AlarmReading, AlarmTransition};
use crate::schema::command::{AlarmChange, AlarmDelivery, AlarmState, AlarmsNotified, SetAlarms};
use crate::schema::level::{EXTENSIONS, NEWEST};
use crate::schema::reply::Rejection;
use crate::schema::row::Row;
use crate::schema::target::{SetTarget, TARGETS_MAX};
use crate::{Command, Key, ReadRows, Reply};

pub(super) fn set_target(name: &str, exists: bool) -> Command {
    Command::SetTarget(SetTarget { name: AlarmTarget::new(name).unwrap(), target: exists.then(webhook) })
}

#[test]
fn at_the_limit_targets_can_be_replaced_and_deleted_but_not_added() {
    let mut it = Fixture::with_tracker();
    for number in 0..TARGETS_MAX {
        assert_eq!(it.run(set_target(&format!("t{number}"), true)), Reply::Changed(false));
    }
    assert_eq!(it.run_without_writes(set_target("extra", true)), Reply::Rejected(Rejection::TooManyTargets));
    assert_eq!(it.run(set_target("t0", true)), Reply::Changed(true));
    assert_eq!(it.run(set_target("t0", false)), Reply::Changed(true));
    assert_eq!(it.run(set_target("extra", true)), Reply::Changed(false));
}

#[test]
fn an_alarm_records_the_notifications_of_stored_targets_from_level_8_on() {
    for (level, recorded) in [(EXTENSIONS, 32), (NEWEST, 132)] {
        let mut it = Fixture::with_tracker_at(level);
        let (rule, subject) = (AlarmRule::DeadRun, AlarmSubject::new("trade").unwrap());
        let reading =
            AlarmReading { severity: AlarmSeverity::Warning, value: 1, threshold: 1, text: String::new() };
        let changes = vec![AlarmChange { rule, subject: subject.clone(), to: AlarmState::Raised(reading) }];
        it.run(Command::SetAlarms(SetAlarms { changes }));
        let alarm = |it: &Fixture| match it.machine.tables().get(&Key::Alarm(rule, subject.clone())).unwrap()
        {
            Some(Row::Alarm(row)) => row,
            other => panic!("{other:?}"),
        };
        let id = alarm(&it).id;
        let delivery = |number: u32| AlarmDelivery {
            rule,
            subject: subject.clone(),
            id,
            target: AlarmTarget::new(format!("t{number}")).unwrap(),
            transition: AlarmTransition::Raised,
        };
        it.run(Command::AlarmsNotified(AlarmsNotified::new((0..200).map(delivery).collect())));
        assert_eq!(alarm(&it).notified.len(), recorded);
    }
}
