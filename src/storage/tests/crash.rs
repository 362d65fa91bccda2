//! Crash test with SIGKILL at random moments.
//!
//! A child process writes log entries, votes, state and snapshots at full speed, and prints each
//! acknowledgement. The parent kills it, reopens the directory and checks every durability guarantee. All
//! cycles use the same directory. In every second cycle the parent also simulates a power cut by truncating
//! the log's newest WAL file to its last synced size. That exposes a state that ran ahead of its log, and an
//! acknowledgement that was sent before the sync.
//!
//! `CYCLES=200 make test-slow ONLY=sigkill` runs more cycles. `SEED` repeats a run, as far as timing allows.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{RaftLogReader, RaftSnapshotBuilder};
use parking_lot::{Condvar, Mutex};
use raftsman_state_machine::{BaseStore, StateMachine};

use super::super::mem::MemBase;
use super::super::state::raft_metadata;
use super::super::types::{Entry, Payload, Vote, log_id};
use super::super::{LogStore, Store, rocks::RocksBase};
use super::{EAGER, append, apply, entry, index, options, rocks, runtime, seed};

const CYCLES: u64 = 30;
const EXTRA_CYCLES_MAX: u64 = 200;
const DIR: &str = "RAFTSMAN_CRASH_DIR";
const CHILD_SEED: &str = "RAFTSMAN_CRASH_SEED";
/// Every fourth log sync is delayed. The state could then run ahead if nothing prevented it, and power cuts
/// find unsynced writes.
const SLOW_EVERY: u64 = 4;
const SYNC_DELAY: Duration = Duration::from_millis(15);
/// The maximum number of output lines before the child is killed.
const LINES_MAX: u64 = 250;

#[test]
#[ignore = "slow"]
fn after_sigkill_nothing_acknowledged_is_lost_and_state_is_whole_and_behind_its_log() {
    let seed = seed("store_sigkill");
    let cycles = std::env::var("CYCLES").ok().and_then(|cycles| cycles.parse().ok()).unwrap_or(CYCLES);
    let mut random = fastrand::Rng::with_seed(seed);
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path().join("node");
    let mut expected = Expected::default();
    // Timing decides whether a kill hits a rare case, so the test continues until it has seen each one.
    let mut cycle = 0;
    while cycle < cycles || !expected.has_reached_every_case() {
        let Expected { reported, coverage, .. } = &expected;
        assert!(
            cycle < cycles + EXTRA_CYCLES_MAX,
            "a rare case was never reached: {reported:?}, {coverage:?}"
        );
        run_and_kill(&dir, seed ^ cycle, random.u64(0..LINES_MAX), &mut expected.reported);
        if cycle % 2 == 1 {
            expected.cut_power(&dir);
        }
        expected.check(&dir);
        cycle += 1;
    }
    println!("{cycle} cycles: {:?}, {:?}", expected.reported, expected.coverage);
}

/// The progress that the children reported before they were killed, over all cycles.
#[derive(Debug, Default)]
struct Reported {
    /// All entries before this index were acknowledged.
    acked: u64,
    vote: u64,
    snapshots: u64,
}

/// Counts the rare cases that the test reached.
#[derive(Debug, Default)]
struct Coverage {
    /// Entries that were in the log but not yet in the durable state.
    replayed: u64,
    purged: u64,
    /// Uncommitted entries that were awaiting truncation when the child was killed.
    uncommitted: u64,
    /// Power cuts that lost data.
    power_cuts: u64,
}

#[derive(Default)]
struct Expected {
    reported: Reported,
    coverage: Coverage,
    reference: Reference,
}

/// A reference model that computes the expected state from the entries alone.
struct Reference {
    base: Arc<MemBase>,
    machine: StateMachine,
    next: u64,
}

impl Default for Reference {
    fn default() -> Reference {
        let base = Arc::new(MemBase::default());
        let machine = StateMachine::open(Arc::clone(&base) as Arc<dyn BaseStore>).unwrap();
        Reference { base, machine, next: 0 }
    }
}

impl Reference {
    /// Applies the entries through `last` and writes the result to the base store.
    fn advance(&mut self, last: u64) {
        while self.next <= last {
            let entry = entry(self.next);
            match &entry.payload {
                Payload::Normal(proposal) => {
                    self.machine.apply(self.next, proposal.entry()).unwrap();
                }
                Payload::Blank | Payload::Membership(_) if self.next == 0 => {}
                Payload::Blank | Payload::Membership(_) => self.machine.skip(self.next),
            }
            self.next += 1;
        }
        if let Some(layer) = self.machine.seal() {
            self.base.clear(layer.deleted_ranges());
            self.base.write(layer.encoded());
            self.machine.flushed(&layer);
        }
    }
}

fn run_and_kill(dir: &Path, seed: u64, lines: u64, reported: &mut Reported) {
    let mut child = spawn(dir, seed);
    let mut output = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    for line in
        output.by_ref().filter(|line| line.starts_with("crash ")).take(usize::try_from(lines).unwrap())
    {
        reported.parse_line(&line);
    }
    child.kill().unwrap();
    // Lines printed before the kill count, even if the parent had not read them yet.
    output.filter(|line| line.starts_with("crash ")).for_each(|line| reported.parse_line(&line));
    let status = child.wait().unwrap();
    assert_eq!(status.code(), None, "the child must be killed, but it exited by itself: {status}");
}

fn spawn(dir: &Path, seed: u64) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "tests::crash::child", "--ignored", "--nocapture", "--test-threads=1"])
        .env(DIR, dir)
        .env(CHILD_SEED, seed.to_string())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}

impl Reported {
    fn parse_line(&mut self, line: &str) {
        // The last line may be incomplete. The trailing "." proves that its number is complete.
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["crash", "acked", end, "."] => self.acked = self.acked.max(end.parse().unwrap()),
            ["crash", "vote", term, "."] => self.vote = self.vote.max(term.parse().unwrap()),
            ["crash", "snapshot"] => self.snapshots += 1,
            _ => {}
        }
    }
}

/// Returns the name and the size of the log's newest WAL file.
fn wal(dir: &Path) -> (String, u64) {
    let files = std::fs::read_dir(dir.join("log")).unwrap().map(|entry| entry.unwrap().path());
    let newest =
        files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).max().unwrap();
    (newest.file_name().unwrap().to_string_lossy().into_owned(), newest.metadata().unwrap().len())
}

/// Returns the file in which the child atomically records the result of [`wal`] from before the last
/// successful sync.
fn synced_file(dir: &Path) -> PathBuf {
    dir.with_extension("synced")
}

impl Expected {
    fn has_reached_every_case(&self) -> bool {
        let (Reported { acked, vote, snapshots }, coverage) = (&self.reported, &self.coverage);
        [*acked, *vote, *snapshots, coverage.replayed, coverage.purged, coverage.power_cuts]
            .iter()
            .all(|count| *count > 0)
    }

    /// Simulates a power cut by discarding the unsynced end of the WAL.
    fn cut_power(&mut self, dir: &Path) {
        let Ok(synced) = std::fs::read_to_string(synced_file(dir)) else { return };
        // Empty if the child was killed before its first sync.
        let Some((name, synced)) = synced.split_once(' ') else { return };
        let synced = synced.trim();
        let (newest, size) = wal(dir);
        if newest == name {
            let synced: u64 = synced.parse().unwrap();
            let file = std::fs::File::options().write(true).open(dir.join("log").join(name)).unwrap();
            file.set_len(synced).unwrap();
            self.coverage.power_cuts += u64::from(synced < size);
        }
    }

    fn check(&mut self, dir: &Path) {
        self.check_raw_state(dir);
        // Opening checks for gaps and damage, and that the state is not ahead of the log.
        let store = Store::open(dir, options(EAGER)).unwrap();
        let applied = index(store.state.position().unwrap().0);
        runtime().block_on(self.check_log(store.log.clone(), applied));
        let (durable, purged) = (store.state.durable_index(), index(store.log.purged_log_id()));
        assert!(purged <= durable, "purged up to {purged:?}, state durable up to {durable:?}");
        let snapshot = store.state.current_snapshot();
        let snapshot = snapshot.and_then(|snapshot| index(snapshot.meta().last_log_id));
        assert!(purged <= snapshot && snapshot <= durable, "{purged:?} <= {snapshot:?} <= {durable:?}");
        self.coverage.purged = self.coverage.purged.max(purged.unwrap_or(0));
    }

    async fn check_log(&mut self, mut log: LogStore, applied: Option<u64>) {
        let vote = log.read_vote().await.unwrap().map_or(0, |vote| vote.leader_id.term);
        assert!(vote >= self.reported.vote, "vote {vote}, but {} was acknowledged", self.reported.vote);
        let last = index(log.last_log_id());
        assert!(
            last.map_or(0, |last| last + 1) >= self.reported.acked,
            "{last:?}, but {} acked",
            self.reported.acked
        );
        assert!(applied <= last, "applied {applied:?}, log up to {last:?}");
        let committed_end = self.reported.acked.max(applied.map_or(0, |applied| applied + 1));
        for found in log.try_get_log_entries(..).await.unwrap() {
            let at = found.log_id.index;
            let is_uncommitted = at >= committed_end && found == uncommitted(at);
            assert!(is_uncommitted || found == entry(at), "entry {at} is {found:?}");
            self.coverage.uncommitted += u64::from(is_uncommitted);
            self.coverage.replayed += u64::from(Some(at) > applied);
        }
    }

    /// Compares the state database with the reference row by row, before the store opens it.
    fn check_raw_state(&mut self, dir: &Path) {
        let Ok(current) = std::fs::read_to_string(dir.join("state/CURRENT")) else { return };
        let path = dir.join("state").join(current.trim());
        if !path.join("CURRENT").exists() {
            return;
        }
        let base = RocksBase::open(&path).unwrap();
        let Some(applied) = index(raft_metadata::read(&base).unwrap().0) else { return };
        self.reference.advance(applied);
        // Skip the Raft metadata rows, which sort first. The reference does not have them.
        let (from, to) = (raftsman_state_machine::Key::Meta.to_bytes(), [255; 4]);
        let (actual, expected) =
            (base.scan(&from, &to, usize::MAX), self.reference.base.scan(&from, &to, usize::MAX));
        assert!(actual == expected, "the state at index {applied} differs from the reference");
    }
}

/// Returns an entry like one that a deposed leader never committed. It is later truncated and replaced.
fn uncommitted(index: u64) -> Entry {
    Entry {
        log_id: log_id(1, index),
        payload: Payload::Normal(super::Proposal::new(super::commands(index ^ (1 << 40)))),
    }
}

/// The child process that the SIGKILL test above starts and kills. It is not a test itself.
#[test]
#[ignore = "it runs until it is killed, and only as a child of the test above"]
fn child() {
    let Ok(dir) = std::env::var(DIR) else { return };
    let seed = std::env::var(CHILD_SEED).unwrap().parse().unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).build().unwrap();
    runtime.block_on(async {
        let store = open_with_sync_hooks(Path::new(&dir));
        Workload { store, random: fastrand::Rng::with_seed(seed), next: 0, vote: 0 }.run().await;
    });
}

/// Opens a store that records the durable size of the WAL after each sync, before any acknowledgement.
fn open_with_sync_hooks(dir: &Path) -> Store {
    let (at, before, file) = (dir.to_owned(), Arc::new(Mutex::new(None)), synced_file(dir));
    let after = Arc::clone(&before);
    let note = std::fs::File::create(file).unwrap();
    let (syncs, slow) = (AtomicU64::new(0), Condvar::new());
    let before = move || {
        let mut before = before.lock();
        *before = Some(wal(&at));
        if syncs.fetch_add(1, Ordering::Relaxed) % SLOW_EVERY == 0 {
            slow.wait_for(&mut before, SYNC_DELAY);
        }
    };
    let after = move || {
        let (name, size) = after.lock().take().unwrap();
        note.write_all_at(format!("{name} {size:20}").as_bytes(), 0).unwrap();
    };
    Store::open_with(dir, &rocks(), options(EAGER), |engine, durable, on_fatal| {
        LogStore::open_with_sync_hooks(engine, durable, on_fatal, before, after)
    })
    .unwrap()
}

struct Workload {
    store: Store,
    random: fastrand::Rng,
    next: u64,
    vote: u64,
}

impl Workload {
    async fn run(mut self) {
        self.recover().await;
        loop {
            match self.random.u8(0..100) {
                0..5 => self.save_vote().await,
                5..7 => self.snapshot_and_purge().await,
                7..15 => self.append_uncommitted().await,
                _ => self.append().await,
            }
        }
    }

    /// Recovers as openraft does: replays the unapplied entries and truncates a conflicting log suffix.
    async fn recover(&mut self) {
        let applied = index(self.store.state.position().unwrap().0).map_or(0, |applied| applied + 1);
        self.vote = self.store.log.read_vote().await.unwrap().map_or(0, |vote| vote.leader_id.term);
        let found = self.store.log.try_get_log_entries(applied..).await.unwrap();
        let good =
            found.into_iter().take_while(|found| *found == entry(found.log_id.index)).collect::<Vec<_>>();
        self.next = applied + good.len() as u64;
        self.truncate().await;
        apply(&self.store.state, good).await.unwrap();
        println!("crash ready");
    }

    async fn truncate(&mut self) {
        let last = self.next.checked_sub(1).map(|last| log_id(1, last));
        self.store.log.truncate_after(last).await.unwrap();
    }

    /// Appends entries and applies them before they are durable locally, as a follower does when its peers
    /// are faster.
    async fn append(&mut self) {
        let end = self.next + self.random.u64(1..6);
        let entries: Vec<_> = (self.next..end).map(entry).collect();
        let synced = append(&mut self.store.log, entries.clone()).await;
        tokio::spawn(async move {
            synced.await.unwrap().unwrap();
            println!("crash acked {end} .");
        });
        self.next = end;
        self.store.log.save_committed(Some(log_id(1, end - 1))).await.unwrap();
        apply(&self.store.state, entries).await.unwrap();
        println!("crash applied");
    }

    async fn append_uncommitted(&mut self) {
        let end = self.next + self.random.u64(1..4);
        let synced = append(&mut self.store.log, (self.next..end).map(uncommitted).collect()).await;
        if self.random.bool() {
            synced.await.unwrap().unwrap();
        }
        self.truncate().await;
    }

    async fn save_vote(&mut self) {
        self.vote += 1;
        self.store.log.save_vote(&Vote::new(self.vote, 1)).await.unwrap();
        println!("crash vote {} .", self.vote);
    }

    async fn snapshot_and_purge(&mut self) {
        let mut builder = self.store.state.state_machine().try_create_snapshot_builder(true).await.unwrap();
        let Some(last) = builder.build_snapshot().await.unwrap().meta.last_log_id else { return };
        println!("crash snapshot");
        let upto = last.index.saturating_sub(self.random.u64(0..50));
        if Some(upto) > index(self.store.log.purged_log_id()) {
            self.store.log.purge(log_id(1, upto)).await.unwrap();
        }
    }
}
