//! The bytes of the queue of notifications, from feature level 15 on. Once released, they must never change.

use expect_test::expect_file;
use raftsman_domain::{AlarmId, AlarmRule, AlarmSeverity, Timestamp};

use super::codec::key_line;
use crate::schema::alarm::{AlarmReading, AlarmRow, AlarmTransition};
use crate::schema::alarm_delivery::{AlarmOccasion, DeliveryState, Incident};
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::AlarmsNotified;
use crate::schema::extension::GroupExtension;
use crate::schema::level::HEALTH;
use crate::schema::row::{GroupRow, Row};
use crate::tests::helpers::round_trip;
use crate::{Command, Key};

#[test]
fn golden_bytes_are_unchanged() {
    let (rule, id, at) = (AlarmRule::BacklogAge, AlarmId::from_u64(7), Timestamp::from_millis(9));
    let mut command = AlarmsNotified::new(Vec::new());
    command.extension.finished = vec![AlarmOccasion { rule, subject: "trade".parse().unwrap(), id }];
    let command = Command::AlarmsNotified(command);
    assert_eq!(command.level(), HEALTH);
    let mut text = format!("command {:x}\n    {command:?}\n", round_trip(&command));

    let reading =
        AlarmReading { severity: AlarmSeverity::Warning, value: 2, threshold: 1, text: "late".into() };
    let mut pending = AlarmRow::raise(None, id, reading, at).recover(at, false).unwrap();
    let mut finished = pending.clone();
    finished.finish_delivery();
    let ops = "ops".parse().unwrap();
    pending.merge(&pending.record_notification(id, &ops, AlarmTransition::Raised, at).unwrap());
    pending.extension.delivery = DeliveryState::Pending;
    let extension = GroupExtension { tolerated_failed: 3, tolerated_dead: 4, ..GroupExtension::default() };
    let group = GroupRow { extension, ..GroupRow::default() };
    for row in [Row::Alarm(pending.into()), Row::Alarm(finished.into()), Row::Group(group.into())] {
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        text += &format!("row {:x}\n    {row:?}\n", encode_row(&row));
    }
    text += &key_line(&Key::QueuedAlarm(rule, "trade".parse().unwrap(), 2));
    expect_file!["../../testdata/golden_alarm_queue.txt"].assert_eq(&text);
}

#[test]
fn incident_has_fixed_bytes_and_needs_level_17() {
    let id = AlarmId::from_u64(7);
    let occasion = AlarmOccasion { rule: AlarmRule::BacklogAge, subject: "g".parse().unwrap(), id };
    let mut command = AlarmsNotified::new(Vec::new());
    command.extension.grouped = vec![(occasion, Incident { id, cause: "c".into() })];
    let command = Command::AlarmsNotified(command);
    assert_eq!(command.level(), 17);
    assert_eq!(round_trip(&command)[..15], [255, 10, 0, 0, 0, 2, 1, 1, 1, b'g', 7, 7, 1, b'c', 0]);
}
