//! Golden bytes of checkpoints, waits and signals. A line that has been released must never change.

use std::ops::Bound;

use bytes::Bytes;
use expect_test::expect_file;
use raftsman_domain::{Action, Millis, Timestamp};

use crate::fixture::Fixture;
use crate::schema::checkpoint::{CheckpointOperation as Operation, Signal, WriteCheckpoint};
use crate::schema::codec::{decode_reply, decode_row, encode_reply, encode_row};
use crate::schema::command::{JobRef, RequestKey, Retry, RetryFrom, RetryTarget};
use crate::schema::level::{CHECKPOINTS, WORKFLOWS};
use crate::tests::helpers::round_trip;
use crate::tests::workflows::{job, step};
use crate::{Command, Key};

#[test]
fn golden_bytes_are_unchanged() {
    let mut it = Fixture::with_tracker_at(WORKFLOWS);
    it.raise_level(CHECKPOINTS);
    let run = it.submit(job(vec![step("a", &[]), step("b", &[])]));
    let pushes = it.dispatch();
    let operations = [
        (0, "result", Operation::Result("r".into())),
        (0, "cursor", Operation::Cursor { value: "c".into(), sequence: 2 }),
        (0, "wait", Operation::Wait(Millis::ZERO)),
        (0, "until", Operation::WaitUntil(Timestamp::from_millis(3))),
        (1, "late", Operation::Receive { signal: "go".into(), timeout: Millis::ZERO }),
        (0, "go", Operation::Receive { signal: "go".into(), timeout: Millis::new(4) }),
        (1, "", Operation::AtMostOnce),
        (1, "", Operation::Snooze(Millis::new(5))),
    ];
    let writes = operations.map(|(child, name, operation)| {
        let (execution, progress) = (pushes[child].execution, Some((6, 7)));
        Command::Checkpoint(WriteCheckpoint { execution, name: name.into(), operation, progress })
    });
    let (request, job) = (RequestKey::None, JobRef::Id(run.job));
    let signal =
        Signal { request: request.clone(), job, number: Some(0), name: "other".into(), payload: "p".into() };
    let retry =
        Retry { request, target: RetryTarget::Run(run), reason: String::new(), from: RetryFrom::Failure };
    let mut text = String::new();
    for command in writes
        .into_iter()
        .chain([Command::Signal(Box::new(signal)), Command::Retry(Retry { from: RetryFrom::Start, ..retry })])
    {
        let reply = it.run(command.clone());
        let (bytes, reply_bytes) = (round_trip(&command), encode_reply(&reply));
        text += &format!("command {bytes:x}\n    {command:?}\nreply {reply_bytes:x}\n");
        assert_eq!(command.level(), CHECKPOINTS);
        assert_eq!(decode_reply(reply_bytes), Ok(reply));
    }
    it.complete(&pushes[0], Action::ExecuteLater);
    it.lose_tracker();
    for row in it.machine.tables().scan(Bound::Included(&Key::Meta), &Key::end()) {
        let (key @ (Key::Tree(..) | Key::Active(_) | Key::History(_)), row) = row.unwrap() else { continue };
        let bytes = encode_row(&row);
        text += &format!("row {:x} {bytes:x}\n    {key:?}\n", Bytes::from(key.to_bytes()));
        assert_eq!(decode_row(bytes), Ok(row));
    }
    expect_file!["../../testdata/golden_checkpoints.txt"].assert_eq(&text);
}
