//! The bytes and digests of feature level 11. Once released, they must never change.

use expect_test::expect;

use super::released_scenarios::released_script;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::extension::GroupExtension;
use crate::schema::level::HISTORY_BYTES;
use crate::schema::limits::Limits;
use crate::schema::row::{GroupRow, MetaRow, Row};
use crate::tests::scenario_runner::Scenario;

#[test]
fn rows_have_their_released_bytes() {
    let rows = [
        Row::finished(Vec::new(), 300),
        Row::finished(vec!["4.0/0".parse().unwrap(), "4.1/0".parse().unwrap()], 600),
        Row::Group(Box::new(GroupRow {
            extension: GroupExtension { finished_bytes: 900, ..GroupExtension::default() },
            ..GroupRow::default()
        })),
        Row::Meta(Box::new(MetaRow {
            limits: Limits::of_cluster_created_at(HISTORY_BYTES),
            ..MetaRow::default()
        })),
    ];
    let hex = |row: Row| {
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        format!("{:x}\n", encode_row(&row))
    };
    expect![[r#"
        ff0500000001fb2c010009010000000000000000
        ff0500000001fb58020009010d0000000000000002fc0000400000fc0100400000
        ff0500000001fb8403000c01100000000000000000000000000000000000000000000000
        ff0c0000000003fd000000000100000000020151000000000000000000000005fc005c2605fc00840c24fc40420f00fc00840c24fc00840c24fc00000100fca0860100fc00c87e9a14fc00840c24fc00000040fc00c87e9afca0860100fc0014730ffc40420f000100000000
    "#]].assert_eq(&rows.map(hex).concat());
}

#[test]
fn purging_by_size_has_its_released_digest() {
    let it = Scenario::at_level(HISTORY_BYTES, &released_script("history_size_limit", HISTORY_BYTES)).fixture;
    expect!["640b48ee9104535c"].assert_eq(&format!("{:x}", it.machine.digest()));
}
