//! The benchmark harness: runs three JobTrackers and a TaskTracker as separate processes on loopback, with
//! real data directories and default settings. The child processes run the benchmark's own binary, and the
//! client runs in the parent.

pub(crate) mod clock;
pub(crate) mod console_pages;
pub(crate) mod disk_probe;
pub(crate) mod job_cost;
pub(crate) mod job_starts;
pub(crate) mod leader_faults;
pub(crate) mod load;
pub(crate) mod percentiles;
pub(crate) mod process;
mod roles;
pub(crate) mod usage;
pub(crate) mod verification;
pub(crate) mod write_stats;

use std::net::TcpListener;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::jobtracker::config::Config;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::{FinishUpgradeRequest, InitRequest, LimitChange, SetLimitsRequest};
use raftsman::{Access, JobClient};
use tempfile::TempDir;
use tokio::task::block_in_place;

use job_starts::Start;
use load::{CALLERS, Load};
use process::Process;

/// As the binary has it.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The option that names another build of `raftsman`: its JobTrackers are measured, with the clients and TaskTrackers of this
/// one, so that two versions can take turns (`benches/versions.py`).
const BUILD: &str = "--jobtracker";
/// Its JobTrackers ask who calls, and are spoken to in TLS: `RAFTSMAN_CA_FILE` names their authority.
const CLOSED: &str = "--closed";
/// So many finished runs are kept, as after days, and the upgrade of the cluster is finished.
const KEPT: &str = "--kept";

/// What a finished job takes on three disks until it expires, at most, the log and compactions included.
const PASSED_JOB_BYTES: u64 = 3_000;
/// Executions at a time, unless told: what two cores finish in a few round trips.
const SLOTS: u32 = 4_000;
/// Below the range from which the system takes ports by itself, so that a restarted JobTracker finds its own free.
const PORTS: std::ops::Range<u16> = 20_000..30_000;

/// Plays the role that the arguments name, or else the benchmark, which starts the others.
pub(crate) fn run<Bench>(bench: impl FnOnce() -> Bench) -> anyhow::Result<()>
where
    Bench: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    if roles::play()? {
        return Ok(());
    }
    let runtime = raftsman::platform::runtime()?;
    // As a server's requests run: not on the thread that waits for it all.
    runtime.block_on(runtime.spawn(bench()))?
}

/// The name, addresses and directory of a JobTracker, which stay the same across restarts.
#[derive(Debug)]
pub(crate) struct NodeLocation {
    pub(crate) name: String,
    pub(crate) client: String,
    peer: String,
    pub(crate) dir: PathBuf,
    /// The `raftsman` binary that it runs, or empty for the benchmark's own code.
    build: String,
}

#[derive(Debug)]
pub(crate) struct JobTracker {
    pub(crate) place: NodeLocation,
    pub(crate) process: Process,
}

/// The JobTrackers of a benchmark, and a client for them.
#[derive(Debug)]
pub(crate) struct BenchCluster {
    pub(crate) jobtrackers: Vec<JobTracker>,
    pub(crate) client: JobClient,
    /// What programs show to JobTrackers that ask who calls.
    token: Option<String>,
    trackers_made: u32,
    dir: TempDir,
}

/// How a benchmark's line of JSON begins: its name, and what `raftsman config hash` says of the settings.
pub(crate) fn title(bench: &str) -> String {
    format!("\"bench\":\"{bench}\",\"config\":\"{}\"", Config::default().hash())
}

impl BenchCluster {
    /// Three JobTrackers that are one cluster, and a client that reaches its leader.
    pub(crate) async fn set() -> anyhow::Result<BenchCluster> {
        println!("settings: the shipped defaults, {}", Config::default().hash());
        BenchCluster::of_build(&option(BUILD, String::new())?).await
    }

    /// The same with the JobTrackers of a `raftsman` binary. An empty path selects the benchmark's own code.
    pub(crate) async fn of_build(build: &str) -> anyhow::Result<BenchCluster> {
        let dir = tempfile::Builder::new().prefix("raftsman-bench").tempdir()?;
        let mut jobtrackers = Vec::new();
        for number in 1..=3 {
            let [client, peer] = [free_address()?, free_address()?];
            let name = format!("n{number}");
            let place = NodeLocation { dir: dir.path().join(&name), name, client, peer, build: build.into() };
            let process = place.start()?;
            jobtrackers.push(JobTracker { place, process });
        }
        let token = if std::env::args().any(|arg| arg == CLOSED) {
            Some(init_closed(build, &jobtrackers)?)
        } else {
            init(&jobtrackers).await?;
            None
        };
        let access = token.iter().fold(Access::new(), |access, token| access.token(token));
        let client = JobClient::builder().addresses(client_addresses(&jobtrackers)).access(access);
        Ok(BenchCluster { client: client.connect().await?, jobtrackers, token, trackers_made: 0, dir })
    }

    /// A TaskTracker of a group; it runs every job as a no-op.
    pub(crate) fn tasktracker(&mut self, group: &str) -> anyhow::Result<TaskTracker> {
        self.trackers_made += 1;
        let name = format!("w{}", self.trackers_made);
        let dir = self.dir.path().join(&name);
        let slots = option("--slots", SLOTS)?.to_string();
        let args = ["tasktracker", group, &client_addresses(&self.jobtrackers), path(&dir)?, &slots];
        let process = Process::start_with(&name, &args, self.token.as_deref())?;
        Ok(TaskTracker { process, starts: dir.join("starts") })
    }
}

impl BenchCluster {
    /// Lets jobs pass through that are not measured, until `load` has made so many; their rows stay, as those of a cluster that has
    /// run for long.
    pub(crate) async fn pass(&mut self, load: &Load, group: &str, jobs: u64) -> anyhow::Result<()> {
        let before = load.made();
        if jobs <= before {
            return Ok(());
        }
        let (free, needed) = (usage::disk_free_bytes(self.dir.path())?, jobs * PASSED_JOB_BYTES);
        anyhow::ensure!(free > needed, "{jobs} jobs may need {needed} bytes of disk, {free} are free");
        let mut tracker = self.tasktracker(group)?;
        let mut tasks = load.submit_all(CALLERS, jobs);
        let mut beat = tokio::time::interval(Duration::from_secs(10));
        loop {
            tokio::select! {
                _ = beat.tick() => println!("{} of {jobs} jobs have passed", load.made().min(jobs)),
                task = tasks.join_next() => match task {
                    Some(ended) => ended??,
                    None => break,
                },
            }
        }
        tracker.drain(load.made() - before).map(drop)
    }

    /// `count` TaskTrackers in one process, in `groups` node groups: `t{first}` and so on, of groups `g{n}`.
    pub(crate) fn crowd(&mut self, first: u32, count: u32, groups: u32) -> anyhow::Result<TaskTracker> {
        self.trackers_made += 1;
        let name = format!("crowd{}", self.trackers_made);
        let dir = self.dir.path().join(&name);
        std::fs::create_dir_all(&dir)?;
        let [first, count, groups] = [first, count, groups].map(|number| number.to_string());
        let args = ["crowd", &first, &count, &groups, &client_addresses(&self.jobtrackers), path(&dir)?];
        let process = Process::start_with(&name, &args, self.token.as_deref())?;
        Ok(TaskTracker { process, starts: dir.join("starts") })
    }
}

impl NodeLocation {
    /// Starts the JobTracker on what its directory holds, and waits until it listens. The client's tasks go on meanwhile.
    pub(crate) fn start(&self) -> anyhow::Result<Process> {
        if !self.build.is_empty() {
            return self.start_build(&self.build);
        }
        let args = ["jobtracker", &self.name, path(&self.dir)?, &self.client, &self.peer];
        let mut process = Process::start(&self.name, &args)?;
        block_in_place(|| process.expect("listens"))?;
        Ok(process)
    }

    fn start_build(&self, build: &str) -> anyhow::Result<Process> {
        let dir = path(&self.dir)?;
        let place = [
            "--node-name",
            &self.name,
            "--data-dir",
            dir,
            "--listen-client",
            &self.client,
            "--listen-peer",
            &self.peer,
        ];
        let args = [["jobtracker"].as_slice(), &place].concat();
        block_in_place(|| Process::of_build(&self.name, build, &args, &self.client))
    }
}

#[derive(Debug)]
pub(crate) struct TaskTracker {
    pub(crate) process: Process,
    starts: PathBuf,
}

impl TaskTracker {
    /// Waits until `jobs` different jobs have started and each result is acknowledged; returns when that was.
    pub(crate) fn drain(&mut self, jobs: u64) -> anyhow::Result<u64> {
        self.process.tell(&format!("until {jobs}"))?;
        Ok(self.process.expect("drained")?.parse()?)
    }

    /// Every start of an execution that it saw, in order; it ends with this.
    pub(crate) fn end(mut self) -> anyhow::Result<Vec<Start>> {
        self.process.tell("save")?;
        self.process.expect("saved")?;
        job_starts::read(&self.starts)
    }
}

/// Makes the JobTrackers one cluster.
async fn init(jobtrackers: &[JobTracker]) -> anyhow::Result<()> {
    let first = format!("http://{}", jobtrackers[0].place.client);
    let addresses = jobtrackers.iter().map(|node| node.place.peer.clone()).collect();
    let mut client = ClusterServiceClient::connect(first).await?;
    client.init(InitRequest { addresses, ..Default::default() }).await?;
    let value = option(KEPT, 0)?;
    if value > 0 {
        client.finish_upgrade(FinishUpgradeRequest {}).await?;
        let changes = vec![LimitChange { name: "finished_runs_max".to_owned(), value }];
        client.set_limits(SetLimitsRequest { changes, idempotency: None }).await?;
    }
    Ok(())
}

/// The same where callers are asked who they are, by the build's own command, which needs no token yet. It gives the first one, but
/// only at the JobTracker that makes the cluster.
fn init_closed(build: &str, jobtrackers: &[JobTracker]) -> anyhow::Result<String> {
    let peers: Vec<&str> = jobtrackers.iter().map(|node| node.place.peer.as_str()).collect();
    let peers = peers.join(",");
    let mut refused = String::new();
    for node in jobtrackers {
        let words = ["cluster", "init", "--addr", &node.place.client, "--join", &peers, "-o", "json"];
        let said = block_in_place(|| std::process::Command::new(build).args(words).output())?;
        if said.status.success() {
            let made: serde_json::Value = serde_json::from_slice(&said.stdout)?;
            return Ok(made["token"].as_str().context("it gives a token")?.to_owned());
        }
        refused = String::from_utf8_lossy(&said.stderr).into_owned();
    }
    anyhow::bail!("no JobTracker makes the cluster: {refused}")
}

pub(crate) fn client_addresses(jobtrackers: &[JobTracker]) -> String {
    let addresses: Vec<&str> = jobtrackers.iter().map(|node| node.place.client.as_str()).collect();
    addresses.join(",")
}

fn path(dir: &std::path::Path) -> anyhow::Result<&str> {
    dir.to_str().context("a temporary directory has a plain name")
}

/// An address whose port nobody has.
fn free_address() -> anyhow::Result<String> {
    for _ in 0..1_000 {
        let address = format!("127.0.0.1:{}", fastrand::u16(PORTS));
        if TcpListener::bind(&address).is_ok() {
            return Ok(address);
        }
    }
    anyhow::bail!("no free port was found between {} and {}", PORTS.start, PORTS.end)
}

/// The value of `--name value`, if it is there.
pub(crate) fn option<T: std::str::FromStr>(name: &str, default: T) -> anyhow::Result<T> {
    let mut args = std::env::args().skip_while(|arg| arg != name).skip(1);
    match args.next() {
        Some(value) => value.parse().ok().with_context(|| format!("{name} {value} is not understood")),
        None => Ok(default),
    }
}

pub(crate) async fn pause(ms: u64) {
    tokio::time::sleep(Duration::from_millis(ms)).await;
}
