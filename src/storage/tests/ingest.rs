//! Tests write buffers that are ingested as SST files: their point and range deletions remove exactly the
//! intended rows.

use std::collections::BTreeSet;

use raftsman_domain::{JobId, NodeGroup, Position, RunId, TaskId, Timestamp};
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{BaseStore as _, Key, WriteBuffer};

use super::super::engine::StateEngine as _;
use super::super::rocks::RocksBase;
use super::seed;

/// The maximum number of new rows per write buffer and table.
const NEW_ROWS_MAX: u64 = 5_000;
const RETAINED_ROWS: u64 = 10_000;

type KeyOf = fn(u64) -> Key;

fn task_key(number: u64) -> Key {
    Key::TaskKey(NodeGroup::new("trade").unwrap(), TaskId::new(format!("{number:08}")).unwrap())
}

fn finished(number: u64) -> Key {
    let job = JobId(Position::from_u64(number));
    Key::Finished(NodeGroup::new("trade").unwrap(), Timestamp::from_millis(number), RunId { job, number: 0 })
}

#[test]
fn point_deletions_remove_exactly_their_rows() {
    let mut random = fastrand::Rng::with_seed(seed("layers as tables"));
    let dir = tempfile::tempdir().unwrap();
    let base = RocksBase::open(dir.path()).unwrap();
    let mut tables: [(KeyOf, BTreeSet<u64>); 2] = [(task_key, BTreeSet::new()), (finished, BTreeSet::new())];
    let mut next = 0;
    for round in 1..60 {
        let new = next..next + random.u64(0..NEW_ROWS_MAX);
        let old = new.start.saturating_sub(RETAINED_ROWS);
        next = new.end;
        // Some buffers delete all old rows, and others retain a few.
        let retain_one_in = *random.choice(&[usize::MAX, 2_000, 50]).unwrap();
        let mut changes = Vec::new();
        for (key, rows) in &mut tables {
            rows.retain(|number| {
                let stays = *number >= old || random.usize(0..retain_one_in) == 0;
                if !stays {
                    changes.push((key(*number), None));
                }
                stays
            });
            // Reuse some keys, mostly ones that were deleted long ago.
            let again = (0..random.u64(0..5)).map(|_| random.u64(0..=old));
            for number in again.chain(new.clone()).collect::<Vec<_>>() {
                rows.insert(number);
                changes.push((key(number), Some(Row::finished(Vec::new(), 0))));
            }
        }
        let buffer = WriteBuffer::from_changes(round, changes.into_iter());
        if random.u8(0..5) == 0 { base.write(&buffer) } else { base.write_durably(&buffer) }.unwrap();
        let found = base.scan(&[0], &[u8::MAX], usize::MAX).unwrap();
        let expected =
            tables.iter().flat_map(|(key, rows)| rows.iter().map(|number| key(*number).to_bytes()));
        let expected: Vec<_> = expected.collect();
        let same = found.iter().map(|(key, _)| key).eq(&expected);
        assert!(same, "round {round}: {} rows instead of {}", found.len(), expected.len());
    }
}

/// Rows are deleted roughly in insertion order, except that some are retained and some neighbours are deleted
/// earlier or later. Task keys are reused.
#[test]
#[ignore = "slow"]
fn range_deletions_remove_rows_except_in_open_views() {
    let mut random = fastrand::Rng::with_seed(seed("layers with ranges"));
    let dir = tempfile::tempdir().unwrap();
    let mut base = RocksBase::open(dir.path()).unwrap();
    let job = |number: u64| Key::Job(JobId(Position::from_u64(number)));
    let first_run = |number: u64| Key::History(RunId { job: JobId(Position::from_u64(number)), number: 0 });
    let mut tables: [(KeyOf, BTreeSet<u64>); 3] =
        [(job, BTreeSet::new()), (task_key, BTreeSet::new()), (first_run, BTreeSet::new())];
    let (mut next, mut reopened, mut reused) = (1, 0, 0);
    for round in 1_u64..80 {
        let new = next..next + random.u64(0..2 * NEW_ROWS_MAX);
        next = new.end + 1;
        let (mut changes, mut ranges) = (Vec::new(), Vec::new());
        for (key, rows) in &mut tables {
            let old: Vec<u64> = rows.range(..new.start.saturating_sub(RETAINED_ROWS)).copied().collect();
            rows.extend(new.clone());
            changes.extend(new.clone().map(|number| (key(number), Some(Row::finished(Vec::new(), 0)))));
            let retain_one_in = *random.choice(&[usize::MAX, 3_000, 100]).unwrap();
            let together: Vec<_> = old.split(|_| random.usize(0..retain_one_in) == 0).collect();
            for neighbours in together {
                let (Some(first), Some(last)) = (neighbours.first(), neighbours.last()) else { continue };
                neighbours.iter().for_each(|number| assert!(rows.remove(number)));
                if neighbours.len() < 8 || random.u8(0..4) == 0 {
                    changes.extend(neighbours.iter().map(|number| (key(*number), None)));
                } else {
                    let end = rows.range(last..).next().copied().filter(|_| round.is_multiple_of(2));
                    ranges.push((key(*first), key(end.unwrap_or(last + 1))));
                }
            }
            if matches!(key(1), Key::TaskKey(..)) && random.u8(0..3) == 0 {
                let number = random.u64(1..next);
                reused += u32::from(rows.insert(number));
                changes.push((key(number), Some(Row::finished(Vec::new(), 0))));
            }
        }
        let all = |base: &dyn raftsman_state_machine::BaseStore| {
            let rows = base.scan(&[0], &[u8::MAX], usize::MAX).unwrap();
            rows.into_iter().map(|(key, _)| key).collect::<Vec<_>>()
        };
        let reader = random.bool().then(|| base.snapshot());
        let before = reader.as_deref().map(all);
        let buffer = WriteBuffer::from_changes(round, changes.into_iter()).with_deleted_ranges(ranges);
        if random.u8(0..8) == 0 { base.write(&buffer) } else { base.write_durably(&buffer) }.unwrap();
        assert!(reader.as_deref().map(all) == before, "round {round}: an open view must not change");
        drop(reader);
        let expected =
            tables.iter().flat_map(|(key, rows)| rows.iter().map(|number| key(*number).to_bytes()));
        let (expected, found) = (expected.collect::<Vec<_>>(), all(&base));
        assert!(found == expected, "round {round}: {} rows instead of {}", found.len(), expected.len());
        if random.u8(0..8) == 0 {
            base.flush().unwrap();
            drop(base);
            base = RocksBase::open(dir.path()).unwrap();
            reopened += 1;
        }
    }
    assert!(reopened > 3 && reused > 10, "{reopened}, {reused}");
    let rows: usize = tables.iter().map(|(_, rows)| rows.len()).sum();
    let per_row = base.usage().sst_bytes / rows as u64;
    assert!(per_row < 100, "{per_row} bytes per row: deleted rows still take disk space");
}
