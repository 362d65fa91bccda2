//! The bytes that record a stopping TaskTracker, from feature level 13 on. Once released, they must never change.

use std::sync::Arc;

use expect_test::expect;
use raftsman_domain::{SessionId, Timestamp};

use crate::Command;
use crate::schema::codec::{decode_command, decode_row, encode_command, encode_row};
use crate::schema::command::TrackerStopping;
use crate::schema::row::{Row, TrackerRow, TrackerState};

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
    }));
    assert_eq!(decode_command(encode_command(&command)).as_ref(), Ok(&command));
    assert_eq!(decode_row(encode_row(&row)).as_ref(), Ok(&row));
    expect!["500102000000000000000701 0b0108000000000000000701020904000000"].assert_eq(&format!(
        "{:x} {:x}",
        encode_command(&command),
        encode_row(&row)
    ));
}
