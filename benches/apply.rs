//! Measures the cost of a job in one replica's state machine, on one thread and without disk or network.
//!
//! It reports the median of the rounds, which is robust on a busy host. Options: `--batch N`,
//! `--executing N`, `--jobs N`, and `--groups N` for additional node groups with one ready job each.

#[path = "harness/job_stream.rs"]
mod job_stream;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman::domain::{Clock as _, SystemClock, Timestamp};
use raftsman::state_machine::schema::codec;
use raftsman::state_machine::{BaseError, BaseStore, Command, LogEntry, RawRow, Reply, StateMachine};

use job_stream::JobStream;

const SEAL_BYTES: usize = 16 << 20;

/// An in-memory base store. The time to write to it is not measured.
#[derive(Debug, Default)]
struct MemoryStore(Mutex<BTreeMap<Vec<u8>, Vec<u8>>>);

impl BaseStore for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        Ok(self.0.lock().get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        let rows = self.0.lock();
        let range = rows.range(from.to_vec()..to.to_vec());
        Ok(range.take(limit).map(|(key, row)| (key.clone(), row.clone())).collect())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        let rows = self.0.lock();
        let range = rows.range(from.to_vec()..to.to_vec()).rev();
        Ok(range.take(limit).map(|(key, row)| (key.clone(), row.clone())).collect())
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}

/// The duration of each phase in each round.
#[derive(Default)]
struct PhaseTimings(BTreeMap<&'static str, Vec<Duration>>);

impl PhaseTimings {
    fn time<T>(&mut self, part: &'static str, work: impl FnOnce() -> T) -> T {
        let began = SystemClock.monotonic();
        let done = work();
        self.0.entry(part).or_default().push(SystemClock.monotonic() - began);
        done
    }

    fn print(mut self, batch: usize) {
        let mut sum = 0.0;
        for (part, times) in &mut self.0 {
            times.sort();
            let us = |at: usize| times[at].as_secs_f64() * 1e6 / batch as f64;
            let (low, median) = (us(times.len() / 10), us(times.len() / 2));
            println!("{part:<20} {median:6.2} us a job (p10 {low:.2})");
            sum += median;
        }
        println!("{:<20} {sum:6.2} us a job", "all");
    }
}

fn main() {
    let option = |name: &str, default: usize| {
        let value = std::env::args().skip_while(|arg| arg != name).nth(1);
        value.map_or(default, |value| value.parse().expect("a number"))
    };
    let (batch, executing) = (option("--batch", 500), option("--executing", 2_000));
    let rounds = option("--jobs", 200_000) / batch;
    let base = Arc::new(MemoryStore::default());
    let mut bench = Bench {
        machine: StateMachine::open(Arc::clone(&base) as Arc<dyn BaseStore>).expect("memory does not fail"),
        base,
        taken: PhaseTimings::default(),
    };
    bench.run(batch, executing, rounds, option("--groups", 0));
    bench.taken.print(batch);
}

struct Bench {
    machine: StateMachine,
    base: Arc<MemoryStore>,
    taken: PhaseTimings,
}

impl Bench {
    fn run(&mut self, batch: usize, executing: usize, rounds: usize, groups: usize) {
        let mut flow = JobStream::open(batch, executing, |command| self.now(command));
        (0..groups).for_each(|other| drop(self.now(flow.elsewhere(other))));
        for _ in 0..rounds {
            let batch = flow.start();
            flow.started(&self.entry("submit + dispatch", batch));
            if let Some(results) = flow.end() {
                self.entry("complete", results);
            }
            // As often as a leader does where as many runs are forgotten as end.
            self.entry("expire", vec![Command::Expire]);
            self.write_behind();
        }
    }

    fn now(&mut self, command: Command) -> Reply {
        self.entry("setup", vec![command]).remove(0)
    }

    /// As the log carries it: encoded by the leader, decoded by a follower, applied by each.
    fn entry(&mut self, what: &'static str, commands: Vec<Command>) -> Vec<Reply> {
        let index = self.machine.applied_index() + 1;
        let entry = LogEntry { at: Timestamp::from_millis(1_000_000 + index), commands };
        if what == "setup" {
            return self.machine.apply(index, &entry).expect("memory does not fail").replies;
        }
        let bytes = self.taken.time("encode an entry", || codec::encode_entry(&entry));
        drop(entry);
        let entry = self.taken.time("decode an entry", || codec::decode_entry(bytes).expect("just encoded"));
        let applied = self.taken.time(what, || self.machine.apply(index, &entry));
        applied.expect("memory does not fail").replies
    }

    fn write_behind(&mut self) {
        if self.machine.active_bytes() < SEAL_BYTES {
            return;
        }
        let Some(layer) = self.machine.seal() else { return };
        let mut rows = self.base.0.lock();
        for (from, to) in layer.deleted_ranges() {
            let mut rest = rows.split_off(&from);
            rows.append(&mut rest.split_off(&to));
        }
        for (key, row) in layer.encoded() {
            match row {
                Some(row) => rows.insert(key, row.to_vec()),
                None => rows.remove(&key),
            };
        }
        drop(rows);
        self.machine.flushed(&layer);
    }
}
