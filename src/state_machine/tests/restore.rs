//! Tests that a restore from any state satisfies all invariants and leaves no overdue work to run.

use std::ops::Bound;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use raftsman_domain::{Millis, Position, Timestamp};

use super::scenario_runner::Scenario;
use crate::fixture::Fixture;
use crate::schema::audit::{AuditEvent, Note, NoteKind};
use crate::schema::codec;
use crate::schema::level::NEWEST;
use crate::schema::row::Row;
use crate::{
    IdFloor, Inventory, InventoryBuilder, Key, LogEntry, MissedPolicy, ReadRows, Restore, StateMachine,
};

/// The time between the last entry and the restore, in which many runs become due.
const DOWNTIME: Millis = Millis::from_secs(7);

/// Restores the current state of the fixture into another state machine.
pub(super) fn restored(old: &mut Fixture, missed: MissedPolicy) -> (StateMachine, Timestamp) {
    old.reopen();
    let mut machine = StateMachine::open(Arc::clone(&old.base) as _).unwrap();
    let now = machine.now() + DOWNTIME;
    // One scenario ends in the year 9999, for which no ids are left.
    machine.raise_ids(now.min(REFERENCE_TIME).into()).unwrap();
    let mut work = Restore::new(now, missed);
    while work.step(&mut machine).unwrap() {}
    (machine, now)
}

pub(super) fn check(old: &mut Fixture, name: &str) {
    for missed in [MissedPolicy::Skip, MissedPolicy::RunLate, MissedPolicy::Hold] {
        let (machine, now) = restored(old, missed);
        assert_eq!(machine.check().unwrap(), [], "{name}, {missed:?}, after {} entries", old.log.len());
        let indexes = machine.tables().indexes();
        assert_eq!(indexes.executing(), 0, "{name}");
        if missed != MissedPolicy::RunLate {
            assert_eq!(indexes.ready_groups().count(), 0, "{name}: no run may be ready");
            assert_eq!(indexes.due(now).count(), 0, "{name}: no run may be due");
        }
    }
}

/// Every scenario and the differential test check the same at the newest level.
#[test]
fn restore_keeps_invariants_and_runs_nothing_overdue() {
    let mut rest = Bytes::from_static(include_bytes!("../testdata/released_1.log"));
    let mut it = Fixture::for_replay();
    while rest.has_remaining() {
        let index = rest.get_u64_le();
        let length = rest.get_u32_le() as usize;
        it.apply_at(index, codec::decode_entry(rest.split_to(length)).unwrap());
        rest.advance(8);
        if it.log.len().is_multiple_of(25) {
            check(&mut it, "random commands");
        }
    }
    assert!(it.log.len() > 200, "the released log has only {} entries", it.log.len());
}

#[test]
fn restore_leaves_future_runs_unchanged() {
    let mut old = Fixture::new();
    old.play("at 1 submit t1 trade at=9000000 , t2 trade payload=x at=9000000 , t3 trade at=8000000");
    let (new, _) = restored(&mut old, MissedPolicy::Skip);
    assert_eq!(inventory(&new), inventory(&old.machine));
    assert_eq!(inventory(&new).queues["trade"].waiting, 3);
}

#[test]
fn restore_raises_old_data_to_the_floor_and_is_audited() {
    for level in [3, 11, NEWEST] {
        let (mut machine, now) =
            restored(&mut Scenario::at_level(level, "at 1 submit t1 trade").fixture, MissedPolicy::Skip);
        let note = Note { kind: NoteKind::SnapshotRestored, node: "n1".into(), detail: "restored".into() };
        machine.record_origin(now, note.clone()).unwrap();
        assert_eq!(machine.check().unwrap(), []);
        let stored = machine.tables().get(&Key::Audit(0)).unwrap();
        let event = if let Some(Row::Audit(row)) = stored { Some(row.event) } else { None };
        assert_eq!(event, Some(AuditEvent::Note(note)), "level {level}");
        assert_eq!(machine.feature_level(), level.max(crate::schema::level::FLOOR));
    }
}

#[test]
fn occurrences_that_a_restore_skipped_differ_from_those_of_a_suspension() {
    let script = "at 1000 submit r trade every=1000 count=99\nat 1500 suspend trade/r\nat 4500 resume trade/r\nat 5000 tick";
    let (machine, _) = restored(&mut Scenario::at_level(NEWEST, script).fixture, MissedPolicy::Skip);
    let (tables, mut by_restore) = (machine.tables(), Vec::new());
    for row in tables.scan(Bound::Excluded(&Key::Meta), &Key::end()) {
        if let (Key::History(run), Row::History(row)) = row.unwrap() {
            by_restore.push((row.due.as_millis(), tables.is_skipped_by_restore(run.job, &row).unwrap()));
        }
    }
    assert_eq!(by_restore, [(1000, false), (2000, false), (5000, true), (6000, true)]);
}

/// 2027-01-01T00:00:00Z.
const REFERENCE_TIME: Timestamp = Timestamp::from_millis(1_798_761_600_000);

fn after(seconds: u64) -> Timestamp {
    REFERENCE_TIME + Millis::from_secs(seconds)
}

/// Returns the state of a cluster that applied entry `index` at time `at`.
fn snapshot_at(index: u64, at: Timestamp) -> StateMachine {
    let mut it = Fixture::new();
    it.apply_at(index, LogEntry { at, commands: Vec::new() });
    it.reopen();
    StateMachine::open(Arc::clone(&it.base) as _).unwrap()
}

#[test]
fn a_later_restore_starts_at_higher_ids_whichever_snapshot_it_uses() {
    let from_older = snapshot_at(10, after(0)).raise_ids(after(3600).into()).unwrap();
    let mut restored = snapshot_at(20, after(3000));
    let from_newer = restored.raise_ids(after(3610).into()).unwrap();
    restored.apply(500, &LogEntry { at: after(3615), commands: Vec::new() }).unwrap();
    let from_restored = restored.raise_ids(after(3620).into()).unwrap();
    let from_older_again = snapshot_at(10, after(0)).raise_ids(after(3630).into()).unwrap();
    let starts = [from_older, from_newer, from_restored, from_older_again];
    assert!(starts.is_sorted_by(|earlier, later| earlier + 100_000 <= *later), "{starts:?}");
}

#[test]
fn ids_rise_above_the_snapshot_when_the_clock_is_behind() {
    let mut machine = snapshot_at(10, after(0));
    let first = machine.raise_ids(after(3600).into()).unwrap();
    machine.apply(500, &LogEntry { at: after(3700), commands: Vec::new() }).unwrap();
    assert!(machine.raise_ids(after(0).into()).unwrap() > first + 3600 * 10_000);
}

#[test]
fn a_floor_raises_the_ids_of_this_and_later_restores_within_the_signed_range() {
    let above_token = 1 << 62;
    let mut machine = snapshot_at(10, after(0));
    let index = machine.raise_ids(IdFloor { now: after(1), above_token }).unwrap();
    assert!(Position::new(index + 1, 0).as_u64() > above_token);
    assert!(machine.raise_ids(after(2).into()).unwrap() > index);
    assert!(machine.raise_ids(IdFloor { now: after(3), above_token: 1 << 63 }).is_err());
    let in_26_years = after(26 * 365 * 24 * 3600);
    assert!(snapshot_at(10, after(0)).raise_ids(in_26_years.into()).is_ok());
}

/// Returns the inventory of all tables except the cluster-wide metadata.
fn inventory(machine: &StateMachine) -> Inventory {
    let mut tally = InventoryBuilder::default();
    for row in machine.tables().scan(Bound::Excluded(&Key::Meta), &Key::end()) {
        let (key, row) = row.unwrap();
        tally.add(&key.to_bytes(), &codec::encode_row(&row)).unwrap();
    }
    tally.finish()
}
