//! The life of an outbox row's id, and the golden bytes of its commands and rows. A line that has been released must never change.

use std::sync::Arc;

use expect_test::expect;

use crate::fixture::Fixture;
use crate::schema::codec::{decode_command, decode_row, encode_command, encode_row};
use crate::schema::command::{RequestKey, Submit};
use crate::schema::level::V0_2_0;
use crate::schema::outbox::{ConfirmOutbox, OutboxRowId, OutboxRows};
use crate::schema::reply::SubmitReply;
use crate::schema::row::Row;
use crate::tests::helpers::{plain_job, round_trip};
use crate::{Command, Reply};

const ROW: OutboxRowId = OutboxRowId { sequence: 7, random: [0xab; 16] };
const DAY_SECONDS: u64 = 24 * 3600;

fn from_outbox(rows: &[OutboxRowId], task: &str) -> Command {
    let outbox = Some(Box::new(OutboxRows { outbox: "shop".parse().unwrap(), rows: rows.to_vec() }));
    Command::Submit(Submit { outbox, ..Submit::new(RequestKey::None, vec![Arc::new(plain_job(task))]) })
}

fn confirm() -> Command {
    Command::ConfirmOutbox(ConfirmOutbox { rows: vec![ROW] })
}

#[test]
fn outbox_row_is_known_until_request_window_after_its_confirmed_deletion() {
    let mut it = Fixture::new();
    let is_known =
        |it: &mut Fixture| it.run(from_outbox(&[ROW], "a")) == Reply::Submitted(vec![SubmitReply::KnownRow]);
    let unconfirmed = |it: &Fixture, name: &str| {
        it.machine.tables().unconfirmed_outbox_rows(&name.parse().unwrap()).unwrap()
    };
    assert!(!is_known(&mut it));
    it.wait(30 * DAY_SECONDS);
    assert_eq!((unconfirmed(&it, "shop"), unconfirmed(&it, "bank")), (vec![ROW], vec![]));
    assert!(is_known(&mut it), "an unconfirmed row never expires");

    it.run(confirm());
    assert_eq!(unconfirmed(&it, "shop"), []);
    it.wait(DAY_SECONDS - 1);
    assert!(is_known(&mut it), "a restored row is recognised within the window");
    it.wait(2 * DAY_SECONDS);
    assert!(is_known(&mut it), "a restored row is unconfirmed again");

    it.run(confirm());
    it.wait(DAY_SECONDS + 1);
    assert!(!is_known(&mut it));
}

#[test]
fn golden_bytes_are_unchanged() {
    let (mut it, mut text) = (Fixture::new(), String::new());
    for command in [from_outbox(&[ROW], "a"), confirm()] {
        text += &format!("{:x}\n", round_trip(&command));
        assert_eq!(command.level(), V0_2_0);
        it.run(command);
        for (key, row) in
            it.rows().into_iter().filter(|(_, row)| matches!(row, Row::OutboxAge | Row::OutboxRow(_)))
        {
            text += &format!("  {:x} {:x}\n", bytes::Bytes::from(key.to_bytes()), encode_row(&row));
            assert_eq!(decode_row(encode_row(&row)), Ok(row));
        }
    }
    assert!(
        decode_command(encode_command(&from_outbox(&[ROW, ROW], "a").into())).is_err(),
        "each row needs one job"
    );
    expect![[r#"
        d20163000000000000000473686f700107abababababababababababababababab4b02013d000000040000000001016105747261646505706c61696e186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea000000000000000000
          390000e677cc8ba3000000000000000007abababababababababababababababab 39010000000000000000
          3a0000000000000007abababababababababababababababab 3a010600000000000000000473686f70
        d30112000000000000000107abababababababababababababababab
          3900000000000f42400000000000000007abababababababababababababababab 39010000000000000000
          3a0000000000000007abababababababababababababababab 3a01060000000000000001fc40420f00
    "#]].assert_eq(&text);
}
