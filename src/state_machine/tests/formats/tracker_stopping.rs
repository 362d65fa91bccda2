//! The bytes that record a stopping TaskTracker, from feature level 13 on, and its process, from level 19 on. Once
//! released, they must never change.

use std::sync::Arc;

use expect_test::expect;
use raftsman_domain::{SessionId, Timestamp};

use crate::Command;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{TrackerOnline, TrackerStopping};
use crate::schema::extension::{OnlineExtension, TrackerExtension};
use crate::schema::level::V0_1_3;
use crate::schema::row::{Row, TrackerRow, TrackerState};
use crate::tests::helpers::round_trip;

#[test]
fn command_and_row_have_their_released_bytes() {
    let session = SessionId::from_u64(7);
    let command = Command::TrackerStopping(TrackerStopping { session, stopping: true });
    let row = Row::Tracker(Arc::new(TrackerRow {
        session,
        incarnation: 1,
        state: TrackerState::Stopping,
        since: Timestamp::from_millis(9),
        capacity: 4,
        kinds: Vec::new(),
        drained: None,
        slots: None,
        extension: Default::default(),
    }));
    assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
    expect!["500102000000000000000701 0b0108000000000000000701020904000000"].assert_eq(&format!(
        "{:x} {:x}",
        round_trip(&command),
        encode_row(&row)
    ));
}

#[test]
fn process_has_its_released_bytes() {
    let online = TrackerOnline {
        node_group: "g".parse().unwrap(),
        identity: "w".parse().unwrap(),
        incarnation: 1,
        capacity: 4,
        kinds: Vec::new(),
        held_executions: Vec::new(),
        extension: OnlineExtension { process: 5, ..OnlineExtension::default() },
        labels: None,
    };
    let labelled = TrackerOnline { labels: Some([("a".into(), "b".into())].into()), ..online.clone() };
    let mut bytes = String::new();
    for command in [online, labelled].map(Command::TrackerOnline) {
        assert_eq!(command.level(), V0_1_3);
        bytes += &format!("{:x} ", round_trip(&command));
    }
    let [holds_since, neighbour_lost] = [8, 9].map(|at| Some(Timestamp::from_millis(at)));
    let row = Row::Tracker(Arc::new(TrackerRow {
        session: SessionId::from_u64(7),
        incarnation: 1,
        state: TrackerState::Online,
        since: Timestamp::from_millis(2),
        capacity: 4,
        kinds: Vec::new(),
        drained: None,
        slots: None,
        extension: TrackerExtension {
            process: 5,
            holds_since,
            neighbour_lost,
            ..TrackerExtension::default()
        },
    }));
    assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
    expect!["ff03000000780500060108000000000000000167017701040000 ff0300000078050044010d0000000000000001670177010400000101610162 ff0900000078057901087a0109000b0108000000000000000701000204000000"].assert_eq(&format!("{bytes}{:x}", encode_row(&row)));
}
