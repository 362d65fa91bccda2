//! Measures the CPU time that one replica needs to purge a run, compared with the time to process it. This
//! includes the state machine, the flushing of write buffers and the database's background work.
//!
//! Three replicas first finish as many runs as are retained (`--kept N`), and then apply the same jobs in
//! `--rounds N` interleaved rounds. One replica purges nothing and serves as the baseline. The other two
//! purge one run for each that finishes, one with `Expire` and one with `Purge`. Only the leader searches
//! for the runs of a `Purge`, so that search is counted separately. `--random-ids` uses task ids in random
//! order.
//!
//! With `--hours N`, the benchmark instead reports one replica's disk usage for each hour at 1,000 jobs per
//! second. Simulated time advances as fast as the jobs can be applied.

#[allow(dead_code, reason = "each benchmark uses a part of the harness")]
#[path = "harness/usage.rs"]
mod usage;

#[path = "harness/job_stream.rs"]
mod job_stream;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::stream;
use openraft::storage::RaftStateMachine as _;
use parking_lot::Mutex;
use raftsman::domain::{Clock as _, Millis, SystemClock, Timestamp};
use raftsman::state_machine::schema::command::{Purge, RaiseLevel, SetLimits};
use raftsman::state_machine::schema::level;
use raftsman::state_machine::schema::limits::Limits;
use raftsman::state_machine::{Command, LogEntry, Reply, find_purge};
use raftsman::storage::types::{Entry, Payload, log_id};
use raftsman::storage::{
    Applied, DurableIndex, FlushPolicy, FlushedIndex, Proposal, RocksEngines, StateMachineAdapter,
    StateOptions, StateStore,
};

use job_stream::JobStream;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// What an entry has under load, and at 1,000 jobs a second.
const BATCH: usize = 200;
const SMALL_BATCH: usize = 10;
/// A leader lets so many runs be forgotten at a time.
const FORGOTTEN_TOGETHER: usize = 1_024;
/// The name of the thread.
const SEARCH: &str = "search";
/// Some ten layers.
const TURN_JOBS: u64 = 150_000;
/// The clock of a replica goes on by a millisecond for each job.
const HOUR_JOBS: u64 = 3_600_000;
/// The disk fills and empties in waves, so it is looked at often.
const LOOKS_AN_HOUR: u64 = 60;

fn main() -> anyhow::Result<()> {
    let option = |name: &str, default: u64| {
        let value = std::env::args().skip_while(|arg| arg != name).nth(1);
        let number = value.map_or(Some(default), |value| value.parse().ok());
        number.with_context(|| format!("{name} takes a number"))
    };
    let kept = option("--kept", Limits::default().finished_runs_max)?;
    let has_random_ids = std::env::args().any(|arg| arg == "--random-ids");
    match option("--hours", 0)? {
        0 => by_turns(kept, has_random_ids, option("--rounds", 7)?.max(1)),
        hours => for_hours(kept, has_random_ids, hours),
    }
}

fn by_turns(kept: u64, has_random_ids: bool, rounds: u64) -> anyhow::Result<()> {
    // Whose turn it is not must seal no layer for its age.
    let flush = FlushPolicy { seal_age: Duration::from_secs(3_600), ..FlushPolicy::default() };
    let open = |forgets| Replica::open((forgets, kept), (BATCH, has_random_ids), flush);
    let mut replicas =
        [open(PurgeMethod::Nothing)?, open(PurgeMethod::ByExpire)?, open(PurgeMethod::AsFound)?];
    for replica in &mut replicas {
        // The first ones that are forgotten lie in files that no later ones resemble.
        replica.pass(kept + 2 * TURN_JOBS);
    }
    rest()?;
    let (mut all, mut to_search) = ([0.0; 3], 0.0);
    for _ in 0..rounds {
        for (replica, all) in replicas.iter_mut().zip(&mut all) {
            let (own, search) = replica.turn()?;
            *all += own / rounds as f64;
            to_search += search / rounds as f64;
        }
    }
    let [to_run, by_expire, as_found] = all;
    println!("to run a job takes {to_run:.1} us; to forget it");
    for (way, us) in [
        ("by Expire, each replica", by_expire - to_run),
        ("by Forget, each replica", as_found - to_run),
        ("the search, the leader", to_search),
        ("both, the mean of three", as_found - to_run + to_search / 3.0),
    ] {
        println!("  {way:24} {us:4.1} us, {:.2} of that", us / to_run);
    }
    Ok(())
}

fn for_hours(kept: u64, has_random_ids: bool, hours: u64) -> anyhow::Result<()> {
    let flush = FlushPolicy::default();
    let mut replica = Replica::open((PurgeMethod::AsFound, kept), (SMALL_BATCH, has_random_ids), flush)?;
    let layer_jobs = u64::try_from(flush.seal_age.as_millis())?;
    for hour in 1..=hours {
        let mut look = || {
            for _ in 0..HOUR_JOBS / LOOKS_AN_HOUR / layer_jobs {
                replica.pass(layer_jobs);
                // A reader has the layer sealed, as its age would.
                replica.runtime.block_on(replica.state.read_rows(|_| (), |_, ()| ()));
            }
            // A real minute leaves the database time for all its merges.
            rest().map(|()| usage::disk_bytes(replica.dir.path()) >> 20)
        };
        let mut mib = (0..LOOKS_AN_HOUR).map(|_| look()).collect::<anyhow::Result<Vec<u64>>>()?;
        mib.sort_unstable();
        let mean = mib.iter().sum::<u64>() / LOOKS_AN_HOUR;
        println!("hour {hour}: {mean} MiB on disk, from {} to {}", mib[0], mib[mib.len() - 1]);
    }
    Ok(())
}

/// Until the threads beside this one have nothing left to do.
fn rest() -> anyhow::Result<()> {
    loop {
        let before = usage::cpu_us(std::process::id())?;
        #[expect(clippy::disallowed_methods, reason = "nothing tells when the database is idle")]
        std::thread::sleep(Duration::from_millis(300));
        if usage::cpu_us(std::process::id())? == before {
            return Ok(());
        }
    }
}

/// How a replica purges finished runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PurgeMethod {
    Nothing,
    ByExpire,
    AsFound,
}

/// One state as a JobTracker has it, without a log before it, and its jobs.
struct Replica {
    raft: StateMachineAdapter,
    state: StateStore,
    /// None while its sessions are opened.
    flow: Option<JobStream>,
    batch: usize,
    /// What the last entry was answered.
    answered: Arc<Mutex<Vec<Reply>>>,
    index: u64,
    now: Timestamp,
    forgets: PurgeMethod,
    /// Runs that ended since old ones were forgotten last.
    unforgotten: usize,
    runtime: tokio::runtime::Runtime,
    dir: tempfile::TempDir,
}

impl Replica {
    fn open(
        (forgets, finished_runs_max): (PurgeMethod, u64),
        (batch, has_random_ids): (usize, bool),
        flush: FlushPolicy,
    ) -> anyhow::Result<Replica> {
        let dir = tempfile::Builder::new().prefix("raftsman-bench").tempdir()?;
        let answered = Arc::new(Mutex::new(Vec::new()));
        let answers = Arc::clone(&answered);
        let on_applied = Arc::new(move |applied: &Applied| *answers.lock() = applied.replies.clone());
        let options = StateOptions { on_applied, flush, ..StateOptions::production() };
        let (log, durable) = (Arc::new(FlushedIndex::everything()), Arc::new(DurableIndex::default()));
        let state = StateStore::open(dir.path(), Arc::new(RocksEngines), log, durable, options)?;
        let mut replica = Replica {
            raft: state.state_machine(),
            state,
            flow: None,
            batch,
            answered,
            index: 0,
            now: SystemClock.wall(),
            forgets,
            unforgotten: 0,
            runtime: tokio::runtime::Builder::new_current_thread()
                .thread_name(SEARCH)
                .thread_keep_alive(Duration::from_secs(3_600))
                .build()?,
            dir,
        };
        replica.apply(vec![Command::RaiseLevel(RaiseLevel { to: level::NEWEST })]);
        let limits = Limits { finished_runs_max, ..Limits::default() };
        replica.apply(vec![Command::SetLimits(SetLimits { limits, expected: None })]);
        let flow = JobStream::open(batch, 10 * batch, |command| replica.apply(vec![command]).remove(0));
        replica.flow = Some(flow.with_random_ids(has_random_ids));
        Ok(replica)
    }

    fn apply(&mut self, commands: Vec<Command>) -> Vec<Reply> {
        self.index += 1;
        let payload = Payload::Normal(Proposal::new(LogEntry { at: self.now, commands }));
        let entry = Entry { log_id: log_id(1, self.index), payload };
        let applied = self.runtime.block_on(self.raft.apply(stream::iter([Ok((entry, None))])));
        applied.expect("the disk does not fail");
        std::mem::take(&mut self.answered.lock())
    }

    /// So many jobs begin, and as many older ones end.
    fn pass(&mut self, jobs: u64) {
        let mut flow = self.flow.take().expect("its sessions are open");
        for _ in 0..jobs / self.batch as u64 {
            self.now = self.now + Millis::new(self.batch as u64);
            let started = flow.start();
            flow.started(&self.apply(started));
            let Some(results) = flow.end() else { continue };
            self.apply(results);
            self.unforgotten += self.batch;
            if self.unforgotten >= FORGOTTEN_TOGETHER && self.forgets != PurgeMethod::Nothing {
                self.unforgotten = 0;
                let found = (self.forgets == PurgeMethod::AsFound).then(|| self.search()).flatten();
                self.apply(vec![found.map_or(Command::Expire, Command::Purge)]);
            }
        }
        self.flow = Some(flow);
    }

    /// On a thread of its own, as a leader does.
    fn search(&self) -> Option<Purge> {
        let machine = Arc::clone(self.state.machine());
        let found = self.runtime.block_on(self.runtime.spawn_blocking(move || find_purge(&machine)));
        found.expect("it does not panic").expect("the disk does not fail")
    }

    /// Tells what a job took each thread. Gives the sum without the search, and the search, in microseconds.
    fn turn(&mut self) -> anyhow::Result<(f64, f64)> {
        let before: BTreeMap<String, u64> = usage::cpu_us_by_thread()?;
        self.pass(TURN_JOBS);
        rest()?;
        print!("{:8}", format!("{:?}", self.forgets));
        let (mut sum, mut search) = (0.0, 0.0);
        for (thread, us) in usage::cpu_us_by_thread()? {
            let us = us.saturating_sub(before.get(&thread).copied().unwrap_or(0)) as f64 / TURN_JOBS as f64;
            *(if thread == SEARCH { &mut search } else { &mut sum }) += us;
            if us > 0.0 {
                print!("  {thread} {us:5.2}");
            }
        }
        println!(
            "  all {:5.2} us a job, {} MiB on disk",
            sum + search,
            usage::disk_bytes(self.dir.path()) >> 20
        );
        Ok((sum, search))
    }
}
