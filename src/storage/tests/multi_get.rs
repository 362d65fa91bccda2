//! Tests that `get_many` returns the same rows as point lookups, for any key distribution and any deletions
//! in between.

use raftsman_domain::{JobId, Position, RunId};
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{BaseStore as _, Key, WriteBuffer};

use super::super::engine::StateEngine as _;
use super::super::rocks::RocksBase;
use super::seed;

const ROWS: u64 = 20_000;

fn run(number: u64) -> RunId {
    RunId { job: JobId(Position::from_u64(number)), number: 0 }
}

fn key(number: u64) -> Key {
    Key::History(run(number))
}

#[test]
fn get_many_matches_point_lookups() {
    let mut random = fastrand::Rng::with_seed(seed("many rows at once"));
    let dir = tempfile::tempdir().unwrap();
    let base = RocksBase::open(dir.path()).unwrap();
    let row = |number| Some(Row::finished(vec![run(number)], 0));
    base.write_durably(&WriteBuffer::from_changes(1, (0..ROWS).map(|number| (key(number), row(number)))))
        .unwrap();
    for round in 2..40 {
        // Delete a contiguous block and scattered rows, and write some keys again with different values.
        let piece = random.u64(0..ROWS);
        let mut changes: Vec<_> =
            (piece..piece + random.u64(0..2_000)).map(|number| (key(number), None)).collect();
        changes.extend((0..100).map(|_| (key(random.u64(0..ROWS)), None)));
        changes.extend((0..300).map(|_| (key(random.u64(0..ROWS)), row(random.u64(0..ROWS)))));
        let buffer = WriteBuffer::from_changes(round, changes.into_iter());
        if random.bool() { base.write(&buffer) } else { base.write_durably(&buffer) }.unwrap();
        let first = random.u64(0..ROWS);
        // Three access patterns: adjacent keys with gaps, evenly spaced keys, and random keys with
        // duplicates.
        let mut neighbours: Vec<u64> =
            (first..first + random.u64(0..1_000)).filter(|_| random.u8(..) > 20).collect();
        random.shuffle(&mut neighbours);
        let apart = (first..ROWS).step_by(random.usize(2..200)).collect();
        let anywhere = (0..random.u64(0..500)).map(|_| random.u64(0..ROWS + 100)).collect();
        for wanted in [neighbours, apart, anywhere] {
            let keys: Vec<_> = wanted.iter().map(|number| key(*number).to_bytes()).collect();
            let expected: Vec<_> = keys.iter().map(|key| base.get(key).unwrap()).collect();
            assert!(
                base.get_many(keys).unwrap() == expected,
                "round {round}: get_many differs for {} rows starting at {first}",
                wanted.len()
            );
        }
    }
}
