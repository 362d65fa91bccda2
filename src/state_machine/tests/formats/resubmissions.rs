//! The bytes that a submit during a cancel stores from feature level 19 on. Once released, they must never change.

use expect_test::expect;

use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::row::Row;
use crate::tests::helpers::{cancel, plain_job};

#[test]
fn rows_have_their_released_bytes() {
    let mut it = Fixture::with_tracker();
    let cancelled = it.submit(plain_job("a"));
    it.only_push();
    it.run(cancel(cancelled.job));
    let waiting = it.submit(plain_job("a"));
    it.dispatch();
    let hex = |run| {
        let row = Row::Active(it.active(run).unwrap());
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        format!("{:x}\n", encode_row(&row))
    };
    expect![[r#"
        ff0b0000006e0105747261646501610006013a0000000000000005747261646505706c61696ec80101fc40420f00fc40420f00000000000003fc00004000fc000020000177fc40420f0000000100000100000000
        ff090000006f01fc0000300000000601310000000000000005747261646505706c61696ec80101fc40420f00fc40420f00000000000000fd00a38bcc77e60000000000000000000000
    "#]].assert_eq(&[cancelled, waiting].map(hex).concat());
}
