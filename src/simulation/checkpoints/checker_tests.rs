//! Gives the checker valid histories and corrupted variants of them, which it must reject.

use std::sync::Arc;

use raftsman_domain::{ExecutionId, Millis, Position, RunId, Timestamp};
use raftsman_state_machine::schema::checkpoint::{
    CheckpointKind, CheckpointOperation, CheckpointRow, SignalRow, WaitState,
};
use raftsman_state_machine::schema::extension::CheckpointExtension;

use super::checker::{CheckpointChecker, Protection};
use super::store_model::{StoreContents, StoreModel};
use crate::coverage::EventCounts;
use crate::history::CheckFailure;

type Checked = Result<(), CheckFailure>;

const DEADLINE_MS: u64 = 100;

fn row(name: &str, kind: CheckpointKind, value: &'static str) -> CheckpointRow {
    let updated = Timestamp::from_millis(DEADLINE_MS);
    CheckpointRow {
        name: name.into(),
        number: 0,
        updated,
        kind,
        value: value.into(),
        extension: CheckpointExtension::default(),
    }
}

fn wait(name: &str, state: WaitState, value: &'static str) -> CheckpointRow {
    let deadline = Timestamp::from_millis(DEADLINE_MS);
    row(name, CheckpointKind::Wait { signal: Some("packed".into()), deadline, state }, value)
}

fn signal(payload: &'static str, at_ms: u64) -> SignalRow {
    SignalRow { name: "packed".into(), at: Timestamp::from_millis(at_ms), payload: payload.into() }
}

fn write(model: &mut StoreModel, operation: &CheckpointOperation, reply: &CheckpointRow) -> Checked {
    model.written(operation, reply, &mut EventCounts::default())
}

fn receive(model: &mut StoreModel, reply: &CheckpointRow) -> Checked {
    let timeout = Millis::new(DEADLINE_MS);
    write(model, &CheckpointOperation::Receive { signal: "packed".into(), timeout }, reply)
}

fn compare(model: &StoreModel, checkpoints: &[CheckpointRow], inbox: &[SignalRow]) -> Checked {
    let stored = StoreContents {
        checkpoints: checkpoints.iter().cloned().map(Arc::new).collect(),
        inbox: inbox.iter().cloned().map(Arc::new).collect(),
    };
    model.clone().compare(&stored, &mut EventCounts::default())
}

#[track_caller]
fn assert_rejected(checked: Checked, text: &str) {
    let failure = checked.unwrap_err();
    assert!(failure.contains(text), "{failure}");
}

#[test]
fn lost_changed_and_invented_checkpoints_are_detected() {
    let result = |value| row("charge", CheckpointKind::Result, value);
    let cursor = |sequence| row("line", CheckpointKind::Cursor { sequence }, "");
    let save = |sequence| CheckpointOperation::Cursor { value: "".into(), sequence };
    let mut model = StoreModel::default();
    assert_rejected(compare(&model, &[result("a")], &[]), "never written");
    write(&mut model, &CheckpointOperation::Result("a".into()), &result("a")).unwrap();
    write(&mut model, &save(2), &cursor(2)).unwrap();
    write(&mut model, &save(1), &cursor(2)).unwrap();
    compare(&model, &[result("a"), cursor(2)], &[]).unwrap();

    assert_rejected(compare(&model, &[cursor(2)], &[]), "was lost");
    assert_rejected(compare(&model, &[result("a"), cursor(1)], &[]), "changed");
    assert_rejected(write(&mut model, &CheckpointOperation::Result("b".into()), &result("b")), "changed");
    assert_rejected(write(&mut model, &save(1), &cursor(1)), "changed");
    assert_rejected(write(&mut model, &save(3), &cursor(2)), "changed");
}

#[test]
fn lost_repeated_and_reordered_signals_are_detected() {
    use WaitState::{Done, Pending, TimedOut};
    let sent = [signal("a", 1), signal("b", DEADLINE_MS), signal("late", DEADLINE_MS + 1)];
    let mut model = StoreModel::default();
    receive(&mut model, &wait("first", Pending, "")).unwrap();
    model.inbox.extend(sent.clone());
    compare(&model, &[wait("first", Pending, "")], &sent).unwrap();
    assert_rejected(compare(&model, &[wait("first", Pending, "")], &sent[1..]), "unread signals");
    let first = [wait("first", Done, "a")];
    compare(&model, &first, &sent[1..]).unwrap();
    assert_rejected(compare(&model, &first, &sent), "unread signals");
    assert_rejected(compare(&model, &first, &sent[2..]), "unread signals");
    for (state, value) in [(Done, "b"), (Pending, ""), (TimedOut, "")] {
        assert_rejected(receive(&mut model.clone(), &wait("first", state, value)), "the next signal");
    }

    receive(&mut model, &first[0]).unwrap();
    assert_rejected(receive(&mut model.clone(), &wait("first", Done, "b")), "changed");
    assert_rejected(receive(&mut model.clone(), &wait("second", Done, "a")), "the next signal");
    receive(&mut model, &wait("second", Done, "b")).unwrap();
    assert_rejected(receive(&mut model.clone(), &wait("third", Done, "late")), "the next signal");
    let early = CheckpointRow { updated: Timestamp::ZERO, ..wait("third", TimedOut, "") };
    assert_rejected(receive(&mut model.clone(), &early), "before its deadline");
    receive(&mut model, &wait("third", TimedOut, "")).unwrap();
}

#[test]
fn restarts_of_at_most_once_runs_are_detected() {
    let (run, execution) = (RunId::default(), ExecutionId(Position::new(7, 0)));
    for protection in [Protection::JobOption, Protection::Mark] {
        let mut checker = CheckpointChecker::default();
        checker.protect(run, execution, protection);
        assert_rejected(checker.check_may_start(run), "dispatched again");
        checker.check_may_start(RunId { number: 1, ..run }).unwrap();

        // A mark proves that the execution had started.
        checker.returned_unstarted(&[execution]);
        assert_eq!(checker.check_may_start(run).is_ok(), protection == Protection::JobOption);

        checker.protected_work_began(run).unwrap();
        assert_rejected(checker.protected_work_began(run), "twice");
    }
}
