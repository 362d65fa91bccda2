//! The bytes of the origins of errors, from feature level 18 on. Once released, they must never change.

use std::sync::Arc;

use raftsman_domain::ErrorOrigin;

use crate::fixture::Fixture;
use crate::schema::codec::{decode_command, decode_row, encode_command, encode_row};
use crate::schema::level::{FIRST, NEWEST};
use crate::schema::row::Row;
use crate::{Key, ReadRows};

/// The fields of the origin `E,f,g,7` after their tag.
const ORIGIN: [u8; 8] = [1, 1, b'E', 1, b'f', 1, b'g', 7];

fn executing_at(level: u32) -> Fixture {
    let mut it = Fixture::at_level(level);
    it.play("at 0 online w1 trade 2");
    it.play("at 0 submit a trade , b trade");
    it.play("at 0 dispatch w1 2");
    it
}

#[test]
fn origin_has_fixed_bytes_in_the_log_and_the_tables() {
    let mut it = executing_at(NEWEST);
    assert_eq!(it.parse("at 0 complete 3.0 success , 3.1 failed").commands[0].level(), FIRST);
    let entry = it.parse("at 0 complete 3.0 success , 3.1 failed origin=E,f,g,7");
    let command = entry.commands[0].clone();
    assert_eq!(command.level(), 18);
    let block = [&[255, 11, 0, 0, 0, 0, 60][..], &ORIGIN, &[0]].concat();
    assert!(encode_command(&command).starts_with(&block), "{:x}", encode_command(&command));
    assert_eq!(decode_command(encode_command(&command)), Ok(command));

    it.apply(entry);
    let origin = ErrorOrigin { type_name: "E".into(), file: "f".into(), function: "g".into(), line: 7 };
    let tables = it.machine.tables();
    let [success, failure] =
        ["2.0/0", "2.1/0"].map(|run| tables.history_row(run.parse().unwrap()).unwrap().unwrap());
    assert!(success.extension.allocated().is_none());
    assert_eq!(failure.extension.error_origin, Some(Arc::new(origin)));
    let (from, to) = Key::alarms();
    let alarm = tables.scan(std::ops::Bound::Included(&from), &to).next().unwrap().unwrap().1;
    for row in [Row::History(failure), alarm] {
        let field = [&[60][..], &ORIGIN].concat();
        assert!(encode_row(&row).windows(field.len()).any(|bytes| bytes == field), "{:x}", encode_row(&row));
        assert_eq!(decode_row(encode_row(&row)), Ok(row));
    }
}

#[test]
fn origin_is_not_stored_below_level_18() {
    let mut it = executing_at(17);
    let entry = it.parse("at 0 complete 3.0 failed origin=E,f,g,7");
    it.apply(entry);
    let failure = it.machine.tables().history_row("2.0/0".parse().unwrap()).unwrap().unwrap();
    assert_eq!(failure.extension.error_origin, None);
}
