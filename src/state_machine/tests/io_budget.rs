//! Tests how many keys a job reads and writes during its lifetime. The budget lets three replicas run on two
//! cores.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_domain::{JobId, Position, RunId};

use crate::fixture::Fixture;
use crate::schema::limits::CLIENT_WINDOW;
use crate::{BaseError, BaseStore, Key, RawRow, fixture::MemoryBase};

/// The maximum number of keys that belong to one job. Keys that a group or a client session shares are
/// counted separately.
const KEYS_MAX: usize = 6;

/// Applies a script line and returns the keys that it wrote, excluding the meta row.
fn written_keys(it: &mut Fixture, line: &str) -> BTreeSet<Key> {
    it.play(line);
    let buffer = it.flush();
    let keys = buffer.iter().flat_map(|buffer| buffer.encoded());
    keys.map(|(key, _)| Key::from_bytes(&key).unwrap()).filter(|key| *key != Key::Meta).collect()
}

/// Returns a state machine in a steady state: a session with a full window, a TaskTracker, and a group that
/// has had jobs.
fn steady_state() -> Fixture {
    let mut it = Fixture::new().checked_at_the_end();
    it.play("at 60000 open c1 + online w1 trade 9");
    for sequence in 1..=CLIENT_WINDOW {
        it.play(&format!("cancel trade/x req=c1:{sequence}"));
    }
    it.play("submit warm trade + cancel trade/warm");
    it.flush();
    it
}

#[test]
fn a_one_shot_job_touches_at_most_six_keys_of_its_own() {
    let mut it = steady_state();
    let mut puts = BTreeMap::<Key, usize>::new();
    let mut simulate = |line: &str| {
        for key in written_keys(&mut it, line) {
            *puts.entry(key).or_default() += 1;
        }
        it.machine.applied_index()
    };
    let job = simulate(&format!("at 60001 submit t1 trade req=c1:{}", CLIENT_WINDOW + 1));
    let dispatched = simulate("at 60002 dispatch w1 1");
    simulate(&format!("at 60003 complete {dispatched}.0 success of={job}.0/0"));
    // Storing this job's response deletes the one that leaves the window, so each job costs one insert and
    // one delete.
    let first = "1.0".parse().map(|client| Key::SessionReply(client, 1)).unwrap();
    assert_eq!(puts.remove(&first), Some(1), "the oldest response must leave the window");
    let is_shared = |key: &Key| matches!(key, Key::Group(_) | Key::Client(_));
    for (key, puts) in &puts {
        println!("{} {puts} x {key:?}", if is_shared(key) { "shared" } else { "own   " });
    }
    let own = puts.keys().filter(|key| !is_shared(key)).count();
    let all: usize = puts.values().sum();
    println!("{own} keys of its own, {} with shared ones, {all} puts, 1 delete a window later", puts.len());
    assert!(own <= KEYS_MAX, "{own} keys: {puts:?}");
    assert!(puts.len() <= KEYS_MAX + 2, "{puts:?}");
}

#[test]
fn batch_submit_writes_shared_keys_once() {
    let mut it = steady_state();
    let jobs: Vec<String> = (0..100).map(|n| format!("t{n} trade")).collect();
    let request = format!("req=c1:{}", CLIENT_WINDOW + 1);
    let line = format!("at 60001 submit {} {request}", jobs.join(" , "));
    let keys = written_keys(&mut it, &line);
    println!("{} keys for the submit of 100 jobs", keys.len());
    // Each job writes its row, its task key and its run. The new response, the evicted response, the session
    // and the group are written once.
    assert_eq!(keys.len(), 3 * 100 + 4);
}

#[test]
fn run_that_ends_within_one_write_buffer_never_reaches_the_disk() {
    let mut it = steady_state();
    let mut simulate = |sealed: bool| {
        let mut keys = BTreeMap::new();
        let mut play = |line: &str| {
            let index = it.play(line).index;
            let buffer = (sealed || line.contains("complete")).then(|| it.flush()).flatten();
            keys.extend(buffer.iter().flat_map(|buffer| buffer.encoded()));
            index
        };
        let job = play("at 60001 submit t1 trade");
        let dispatched = play("at 60002 dispatch w1 1");
        play(&format!("at 60003 complete {dispatched}.0 success of={job}.0/0"));
        let of_runs = |(key, row): (Vec<u8>, _)| match Key::from_bytes(&key) {
            Some(Key::Active(_)) => Some(row),
            _ => None,
        };
        keys.into_iter().filter_map(of_runs).collect::<Vec<_>>()
    };
    assert_eq!(simulate(true), [None], "a run that an earlier write buffer stored needs a tombstone");
    assert_eq!(simulate(false), [], "a run that starts and ends in one write buffer needs no tombstone");
}

#[test]
fn task_id_above_the_highest_stored_one_needs_no_lookup() {
    let mut it = Fixture::new();
    let mut is_looked_up = |task: &str, group: &str| {
        it.play(&format!("at 1000 submit {task} {group}"));
        it.flush();
        it.base.take_lookups().iter().any(|key| matches!(key, Key::TaskKey(..)))
    };
    let lookups = ["t5", "t6", "t4", "t6", "t7"].map(|task| is_looked_up(task, "trade"));
    assert_eq!(lookups, [false, false, true, true, false]);
    assert!(!is_looked_up("t1", "another"), "each group tracks its own highest task id");
}

#[test]
fn flushed_run_is_looked_up_only_once() {
    let mut it = Fixture::new();
    let mut play = |line: &str| {
        it.play(line);
        if line.contains("submit") {
            it.flush();
        }
        let lookups = it.base.take_lookups().into_iter();
        lookups.filter(|key| matches!(key, Key::Job(_) | Key::Active(_))).collect::<Vec<_>>()
    };
    play("at 1000 online w1 trade 9");
    let jobs = play("at 2000 submit t1 trade at=5000 , t2 trade at=5000");
    assert_eq!(jobs, [], "new jobs need no lookup in the base store");
    let due = play("at 5000 tick");
    assert_eq!(due.len(), 4, "two jobs and their runs: {due:?}");
    assert_eq!(play("at 5001 dispatch w1 9"), []);
    assert_eq!(play("at 5002 complete 4.0 success , 4.1 success"), []);
}

#[test]
fn burst_of_occurrences_reads_its_rows_in_batches() {
    let mut it = Fixture::new().checked_at_the_end();
    let jobs = Vec::from_iter((0..100).map(|n| format!("t{n} trade every=1000000 first=1000")));
    it.play(&format!("at 1 online w1 trade 100 + submit {}", jobs.join(" , ")));
    let mut single_lookups = |line: &str| {
        it.flush();
        it.base.take_single_lookups();
        it.play(line);
        let executing = it.machine.tables().indexes().executing_after(None);
        (it.base.take_single_lookups(), Vec::from_iter(executing.map(|(id, _)| format!("{id} success"))))
    };
    let (settling, _) = single_lookups("at 1000 tick");
    let (starting, results) = single_lookups("at 1000 dispatch w1 100");
    assert_eq!(results.len(), 100);
    let (ending, _) = single_lookups(&format!("at 1001 complete {}", results.join(" , ")));
    assert!(settling.max(starting).max(ending) < 10, "{settling}, {starting} and {ending} single lookups");
}

#[test]
fn retained_write_buffer_spares_lookups_until_the_next_flush() {
    let mut it = Fixture::new();
    it.play("at 1000 online w1 trade 9");
    let mut lookups_after_flush = |line: &str| {
        let buffer = it.machine.seal().unwrap();
        it.base.write(&buffer);
        it.machine.flushed_retaining(&buffer, true);
        it.base.take_lookups();
        it.play(line);
        it.base.take_lookups().iter().filter(|key| matches!(key, Key::Job(_) | Key::Active(_))).count()
    };
    lookups_after_flush("at 2000 submit t1 trade at=5000 , t2 trade at=5000 , t3 trade at=6000");
    assert_eq!(lookups_after_flush("at 5000 tick"), 0);
    assert_eq!(lookups_after_flush("at 6000 tick"), 2, "the last job is in an older buffer");
}

/// A base store that records the ranges that are scanned.
#[derive(Debug)]
struct RecordedScans(Arc<MemoryBase>, Mutex<Vec<(Vec<u8>, Vec<u8>)>>);

impl BaseStore for RecordedScans {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        self.0.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.1.lock().push((from.to_vec(), to.to_vec()));
        self.0.scan(from, to, limit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.1.lock().push((from.to_vec(), to.to_vec()));
        self.0.scan_back(from, to, limit)
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}

fn active_runs(rows: impl Iterator<Item = Result<(Key, crate::schema::row::Row), BaseError>>) -> Vec<RunId> {
    rows.map(|row| if let (Key::Active(run), _) = row.unwrap() { run } else { panic!("not an active run") })
        .collect()
}

#[test]
fn scan_of_active_runs_finds_all_of_them_and_avoids_a_drained_backlog() {
    let mut it = Fixture::new().checked_at_the_end();
    let mut submit = |task: &str| {
        it.play(&format!("at 1 submit {task} trade at=9000"));
        let run = RunId { job: JobId(Position::new(it.machine.applied_index(), 0)), number: 0 };
        for _ in 0..8 {
            it.play("at 1 tick");
        }
        run
    };
    let (first, drained) = (submit("first"), submit("drained"));
    // These runs need more ranges than a snapshot has.
    let runs = Vec::from_iter([first].into_iter().chain((0..70).map(|n| submit(&format!("t{n}")))));
    it.flush();
    it.play("at 1 cancel trade/drained");
    it.flush();

    let base = RecordedScans(Arc::clone(&it.base), Mutex::default());
    let rows = it.machine.tables().snapshot(Arc::new(&base));
    assert_eq!(active_runs(rows.scan_active(RunId::default())), runs);
    for (position, run) in runs.iter().enumerate() {
        assert_eq!(active_runs(rows.scan_active(*run)), runs[position + 1..]);
        assert!(active_runs(rows.scan_active_back(*run)).iter().eq(runs[..position].iter().rev()));
    }
    let tombstone = Key::Active(drained).to_bytes();
    assert!(!base.1.lock().iter().any(|(from, to)| (from..to).contains(&&tombstone)));
}
