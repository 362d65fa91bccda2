//! Measures the CPU time that one replica needs to purge a run, compared with the time to process it. This
//! includes the state machine, the flushing of write buffers and the database's background work.
//!
//! Three replicas first finish as many runs as are retained (`--retained N`), and then apply the same jobs in
//! `--rounds N` interleaved rounds. One replica purges nothing and serves as the baseline. The other two
//! purge one run for each that finishes, one with `Expire` and one with `Purge`. Only the leader searches
//! for the runs of a `Purge`, so that search is counted separately. `--random-ids` uses task ids in random
//! order.
//!
//! With `--hours N`, the benchmark instead reports one replica's disk usage for each hour at 1,000 jobs per
//! second. Simulated time advances as fast as the jobs can be applied.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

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
use raftsman_benches::job_stream::JobStream;
use raftsman_benches::{option, options, usage};
use raftsman_test_kit::wait::Wait;

/// The jobs per log entry at full load, and at 1,000 jobs per second.
const BATCH: usize = 200;
const SMALL_BATCH: usize = 10;
/// A leader purges this many runs at a time.
const PURGE_BATCH: usize = 1_024;
/// The name of the thread that searches for expired runs.
const SEARCH_THREAD: &str = "search";
/// The jobs of one replica in one round, which fill about ten write buffers.
const JOBS_PER_ROUND: u64 = 150_000;
/// A replica's clock advances by one millisecond per job.
const JOBS_PER_HOUR: u64 = 3_600_000;
/// Disk usage rises and falls with compactions, so it is sampled often.
const SAMPLES_PER_HOUR: u64 = 60;

fn main() -> anyhow::Result<()> {
    if !options::is_benchmark_run() {
        return Ok(());
    }
    options::reject_unknown(&["--retained", "--random-ids", "--hours", "--rounds"])?;
    let retained = option("--retained", Limits::default().finished_runs_max)?;
    let has_random_ids = options::flag("--random-ids");
    match option("--hours", 0)? {
        0 => compare_methods(retained, has_random_ids, option("--rounds", 7)?.max(1)),
        hours => report_disk_usage(retained, has_random_ids, hours),
    }
}

fn compare_methods(retained: u64, has_random_ids: bool, rounds: u64) -> anyhow::Result<()> {
    // An idle replica must not flush a write buffer because of its age while another replica is measured.
    let flush = FlushPolicy { seal_age: Duration::from_secs(3_600), ..FlushPolicy::default() };
    let open = |method| Replica::open((method, retained), (BATCH, has_random_ids), flush);
    let mut replicas = [open(PurgeMethod::Nothing)?, open(PurgeMethod::Expire)?, open(PurgeMethod::Purge)?];
    for replica in &mut replicas {
        // The first purged runs are in atypical database files, so they are not measured.
        replica.run_jobs(retained + 2 * JOBS_PER_ROUND);
    }
    wait_until_idle()?;
    let (mut mean_us, mut search_us) = ([0.0; 3], 0.0);
    for _ in 0..rounds {
        for (replica, mean_us) in replicas.iter_mut().zip(&mut mean_us) {
            let (own, search) = replica.measure_round()?;
            *mean_us += own / rounds as f64;
            search_us += search / rounds as f64;
        }
    }
    let [process_us, expire_us, purge_us] = mean_us;
    println!("processing a job takes {process_us:.1} us; purging its run takes:");
    for (label, us) in [
        ("Expire, on each replica", expire_us - process_us),
        ("Purge, on each replica", purge_us - process_us),
        ("search, on the leader", search_us),
        ("Purge and search, mean", purge_us - process_us + search_us / 3.0),
    ] {
        println!("  {label:24} {us:4.1} us, {:.2} of the processing time", us / process_us);
    }
    Ok(())
}

fn report_disk_usage(retained: u64, has_random_ids: bool, hours: u64) -> anyhow::Result<()> {
    let flush = FlushPolicy::default();
    let mut replica = Replica::open((PurgeMethod::Purge, retained), (SMALL_BATCH, has_random_ids), flush)?;
    let jobs_per_buffer = u64::try_from(flush.seal_age.as_millis())?;
    for hour in 1..=hours {
        let mut sample = || {
            for _ in 0..JOBS_PER_HOUR / SAMPLES_PER_HOUR / jobs_per_buffer {
                replica.run_jobs(jobs_per_buffer);
                // A read seals the write buffer, as its age would in real time.
                replica.runtime.block_on(replica.state.read_rows(|_| (), |_, ()| ()));
            }
            // In real time, a minute is enough for the database to finish its compactions.
            wait_until_idle().map(|()| usage::disk_bytes(replica.dir.path()) >> 20)
        };
        let mut mib = (0..SAMPLES_PER_HOUR).map(|_| sample()).collect::<anyhow::Result<Vec<u64>>>()?;
        mib.sort_unstable();
        let mean = mib.iter().sum::<u64>() / SAMPLES_PER_HOUR;
        println!("hour {hour}: {mean} MiB on disk, from {} to {}", mib[0], mib[mib.len() - 1]);
    }
    Ok(())
}

/// Waits until the database's background threads are idle.
fn wait_until_idle() -> anyhow::Result<()> {
    let used = || usage::cpu_us(std::process::id()).expect("a process can read its own CPU time");
    Ok(Wait::new("the database to become idle").until(|| {
        let before = used();
        #[expect(clippy::disallowed_methods, reason = "CPU usage is measured over a fixed interval")]
        std::thread::sleep(Duration::from_millis(300));
        used() == before
    })?)
}

/// How a replica purges finished runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PurgeMethod {
    Nothing,
    Expire,
    Purge,
}

/// A JobTracker's state store without a Raft log, and the generator of its jobs.
struct Replica {
    raft: StateMachineAdapter,
    state: StateStore,
    /// This is `None` until the sessions are open.
    generator: Option<JobStream>,
    batch: usize,
    /// The replies to the last entry.
    replies: Arc<Mutex<Vec<Reply>>>,
    index: u64,
    now: Timestamp,
    method: PurgeMethod,
    /// The number of runs that finished since the last purge.
    unpurged: usize,
    runtime: tokio::runtime::Runtime,
    dir: tempfile::TempDir,
}

impl Replica {
    fn open(
        (method, finished_runs_max): (PurgeMethod, u64),
        (batch, has_random_ids): (usize, bool),
        flush: FlushPolicy,
    ) -> anyhow::Result<Replica> {
        let dir = tempfile::Builder::new().prefix("raftsman-bench").tempdir()?;
        let replies = Arc::new(Mutex::new(Vec::new()));
        let shared_replies = Arc::clone(&replies);
        let on_applied = Arc::new(move |applied: &Applied| *shared_replies.lock() = applied.replies.clone());
        let options = StateOptions { on_applied, flush, ..StateOptions::production() };
        let (log, durable) = (Arc::new(FlushedIndex::everything()), Arc::new(DurableIndex::default()));
        let state = StateStore::open(dir.path(), Arc::new(RocksEngines), log, durable, options)?;
        let mut replica = Replica {
            raft: state.state_machine(),
            state,
            generator: None,
            batch,
            replies,
            index: 0,
            now: SystemClock.wall(),
            method,
            unpurged: 0,
            runtime: tokio::runtime::Builder::new_current_thread()
                .thread_name(SEARCH_THREAD)
                .thread_keep_alive(Duration::from_secs(3_600))
                .build()?,
            dir,
        };
        replica.apply(vec![Command::RaiseLevel(RaiseLevel { to: level::NEWEST })]);
        let limits = Limits { finished_runs_max, ..Limits::default() };
        replica.apply(vec![Command::SetLimits(SetLimits { limits, expected: None })]);
        let generator = JobStream::open(batch, 10 * batch, |command| replica.apply(vec![command]).remove(0));
        replica.generator = Some(generator.with_random_ids(has_random_ids));
        Ok(replica)
    }

    fn apply(&mut self, commands: Vec<Command>) -> Vec<Reply> {
        self.index += 1;
        let payload = Payload::Normal(Proposal::new(LogEntry::new(self.now, commands)));
        let entry = Entry { log_id: log_id(1, self.index), payload };
        let applied = self.runtime.block_on(self.raft.apply(stream::iter([Ok((entry, None))])));
        applied.expect("the disk does not fail");
        std::mem::take(&mut self.replies.lock())
    }

    /// Starts `jobs` jobs, and completes the same number of older ones.
    fn run_jobs(&mut self, jobs: u64) {
        let mut generator = self.generator.take().expect("the sessions are open");
        for _ in 0..jobs / self.batch as u64 {
            self.now = self.now + Millis::new(self.batch as u64);
            let started = generator.start();
            generator.started(&self.apply(started));
            let Some(results) = generator.end() else { continue };
            self.apply(results);
            self.unpurged += self.batch;
            if self.unpurged >= PURGE_BATCH && self.method != PurgeMethod::Nothing {
                self.unpurged = 0;
                let found = (self.method == PurgeMethod::Purge).then(|| self.search()).flatten();
                self.apply(vec![found.map_or(Command::Expire, Command::Purge)]);
            }
        }
        self.generator = Some(generator);
    }

    /// Searches for expired runs on a separate thread, as a leader does.
    fn search(&self) -> Option<Purge> {
        let machine = Arc::clone(self.state.machine());
        let found = self.runtime.block_on(self.runtime.spawn_blocking(move || find_purge(&machine)));
        found.expect("the search does not panic").expect("the disk does not fail")
    }

    /// Runs one round and prints each thread's CPU time per job. Returns the microseconds per job of all threads
    /// but the search, and those of the search.
    fn measure_round(&mut self) -> anyhow::Result<(f64, f64)> {
        let before: BTreeMap<String, u64> = usage::cpu_us_by_thread()?;
        self.run_jobs(JOBS_PER_ROUND);
        wait_until_idle()?;
        print!("{:8}", format!("{:?}", self.method));
        let (mut sum, mut search) = (0.0, 0.0);
        for (thread, us) in usage::cpu_us_by_thread()? {
            let us =
                us.saturating_sub(before.get(&thread).copied().unwrap_or(0)) as f64 / JOBS_PER_ROUND as f64;
            *(if thread == SEARCH_THREAD { &mut search } else { &mut sum }) += us;
            if us > 0.0 {
                print!("  {thread} {us:5.2}");
            }
        }
        println!(
            "  total {:5.2} us per job, {} MiB on disk",
            sum + search,
            usage::disk_bytes(self.dir.path()) >> 20
        );
        Ok((sum, search))
    }
}
