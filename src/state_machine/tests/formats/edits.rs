//! The bytes that edits and deletions store from feature level 13 on. Once released, they must never change.

use std::sync::Arc;

use expect_test::expect;
use raftsman_domain::{Position, Timestamp};

use crate::fixture::Fixture;
use crate::lifecycle::start::{StartingPoint, new_periodic_row};
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::level::WORKFLOWS;
use crate::schema::row::{Recurrence, Row};
use crate::tests::helpers::{cancel, plain_job};

#[test]
fn rows_have_their_released_bytes() {
    let (spec, recurrence) = (plain_job("a"), Recurrence::Stopped { restart: false });
    let mut periodic = new_periodic_row(Timestamp::ZERO, &spec, recurrence, StartingPoint::new_job());
    periodic.extension.unshifted_until = Some(Timestamp::from_millis(7));
    let mut it = Fixture::with_tracker_at(WORKFLOWS);
    let run = it.submit(spec);
    it.run(cancel(run.job));
    let mut history = Arc::unwrap_or_clone(it.ended(run));
    history.extension.deletion_cursor = Some((Position::from_u64(7), 8, 9));
    let hex = |row: Row| {
        assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
        format!("{:x}\n", encode_row(&row))
    };
    let rows = [Row::Periodic(Arc::new(periodic)), Row::History(Arc::new(history))];
    expect![[r#"
        ff040000000801070007010f00000000000000057472616465010200000000000000
        ff0600000014010708090008011d00000000000000010100fc40420f00fc40420f000300000000000963616e63656c6c6564
    "#]]
    .assert_eq(&rows.map(hex).concat());
}
