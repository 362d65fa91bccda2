//! Starts three JobTrackers, forms a cluster of them, and connects a client.

use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::{Access, JobClient};
use raftsman_test_kit::process::{isolated_command, output};
use raftsman_test_kit::wait::Wait;
use raftsman_test_kit::{Log, Process, ports};
use tempfile::TempDir;

use crate::load::{CALLERS, Load};
use crate::{Worker, options, try_until, usage};

const HOST: &str = "127.0.0.1";
/// An upper bound for the space that a finished job takes on three disks, including the log and compactions.
const DISK_BYTES_PER_JOB: u64 = 3_000;
/// The file is empty, which keeps out the host's own configuration.
const CONFIG_FILE: &str = "raftsman.toml";
const CA_FILE: &str = "ca.pem";
/// The settings for `--secure`. Clients use TLS and a token, but the harness reads `/metrics` without either.
const SECURE_SETTINGS: [&str; 8] = [
    "tls.client_mode=prefer",
    "tls.peer_mode=require",
    "tls.ca_file=ca.pem",
    "tls.cert_file=127.0.0.1.pem",
    "tls.key_file=127.0.0.1-key.pem",
    "tls.peer_names=127.0.0.1",
    "auth.mode=token",
    "auth.open_metrics=true",
];

/// The JobTrackers of a benchmark, and a client for them.
#[derive(Debug)]
pub struct BenchCluster {
    pub jobtrackers: Vec<JobTracker>,
    pub client: JobClient,
    /// The admin token, with `--secure`.
    token: Option<String>,
    dir: TempDir,
}

impl BenchCluster {
    /// Starts a cluster of the binary that `--binary` names.
    pub async fn start() -> anyhow::Result<BenchCluster> {
        BenchCluster::start_with(&options::binary()?).await
    }

    /// Starts a cluster of another binary, such as an earlier release.
    pub async fn start_with(binary: &Path) -> anyhow::Result<BenchCluster> {
        anyhow::ensure!(binary.is_file(), "the binary {} does not exist", binary.display());
        let dir = TempDir::with_prefix("raftsman-bench-")?;
        std::fs::write(dir.path().join(CONFIG_FILE), "")?;
        let is_secure = options::flag("--secure");
        if is_secure {
            run_cli(binary, dir.path(), &["tls", "ca", "create"])?;
            run_cli(binary, dir.path(), &["tls", "cert", "create", HOST])?;
        }
        let settings = if is_secure { SECURE_SETTINGS.as_slice() } else { &[] };
        let mut jobtrackers = Vec::new();
        for name in ["n1", "n2", "n3"] {
            jobtrackers.push(JobTracker::start(binary, dir.path(), name, settings).await?);
        }
        let (access, token) = if is_secure {
            let token = initialize_secure(binary, dir.path(), &jobtrackers)?;
            (Access::new().token(&token).ca_file(dir.path().join(CA_FILE)), Some(token))
        } else {
            initialize(&jobtrackers).await?;
            (Access::new(), None)
        };
        let client = JobClient::builder().addresses(addresses(&jobtrackers)).access(access).connect().await?;
        if let Some(runs) = options::optional("--retained")? {
            set_retention(&client, runs).await?;
        }
        Ok(BenchCluster { jobtrackers, client, token, dir })
    }

    /// Returns the client addresses, separated by commas.
    pub fn addresses(&self) -> String {
        addresses(&self.jobtrackers)
    }

    pub async fn status(&self) -> anyhow::Result<pb::StatusResponse> {
        let call = async |channel, request| ClusterServiceClient::new(channel).status(request).await;
        Ok(self.client.read(pb::StatusRequest {}, call).await?)
    }

    /// Returns the leader's index in `jobtrackers`.
    pub async fn leader(&self) -> anyhow::Result<usize> {
        let leader = self.status().await?.nodes.into_iter().find(|node| node.role() == pb::NodeRole::Leader);
        let name = leader.context("the cluster has no leader")?.name;
        self.jobtrackers.iter().position(|node| node.name == name).context("the leader is an unknown node")
    }

    /// Returns the total CPU time of the JobTrackers.
    pub fn cpu_us(&self) -> anyhow::Result<u64> {
        self.jobtrackers.iter().map(|node| usage::cpu_us(node.process.id())).sum()
    }

    /// Returns a label and the process id of each JobTracker, each worker and the client.
    pub fn processes(&self, workers: &[Worker]) -> Vec<(String, u32)> {
        let leader = self.client.view().leader.map(|leader| leader.name).unwrap_or_default();
        let label = |name: &str| if name == leader { format!("{name} (leader)") } else { name.to_owned() };
        let jobtrackers = self.jobtrackers.iter().map(|node| (label(&node.name), node.process.id()));
        let workers =
            workers.iter().zip(1..).map(|(worker, number)| (format!("worker {number}"), worker.pid()));
        jobtrackers.chain(workers).chain([("client".to_owned(), std::process::id())]).collect()
    }

    /// Fills the run history with unmeasured jobs, until `load` has submitted `jobs` in total.
    pub async fn fill_history(&self, load: &Load, group: &str, jobs: u64) -> anyhow::Result<()> {
        let before = load.count();
        if jobs <= before {
            return Ok(());
        }
        let (free, needed) = (usage::disk_free_bytes(self.dir.path())?, jobs * DISK_BYTES_PER_JOB);
        anyhow::ensure!(
            free > needed,
            "{jobs} jobs may need {needed} bytes of disk, but only {free} are free"
        );
        let mut worker = Worker::start(self, group)?;
        let mut tasks = load.submit_all(CALLERS, jobs);
        let mut progress = tokio::time::interval(Duration::from_secs(10));
        loop {
            tokio::select! {
                _ = progress.tick() => println!("filling the history: {} of {jobs} jobs", load.count().min(jobs)),
                task = tasks.join_next() => match task {
                    Some(result) => result??,
                    None => break,
                },
            }
        }
        worker.drain(load.count() - before).await.map(drop)
    }

    /// Sets the environment variables with which the SDK in a child process connects to this cluster.
    pub(crate) fn set_environment(&self, command: &mut Command) {
        command.env("RAFTSMAN_ADDR", self.addresses());
        if let Some(token) = &self.token {
            command.env("RAFTSMAN_TOKEN", token).env("RAFTSMAN_CA_FILE", self.dir.path().join(CA_FILE));
        }
    }
}

/// A JobTracker process. Its addresses and its data directory stay the same across restarts.
#[derive(Debug)]
pub struct JobTracker {
    pub name: String,
    pub dir: PathBuf,
    pub process: Process,
    client: SocketAddr,
    peer: SocketAddr,
    command: Command,
}

impl JobTracker {
    /// Returns the client address.
    pub fn address(&self) -> String {
        self.client.to_string()
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.client)
    }

    /// Starts the process again after it has exited, and waits until it listens.
    pub async fn restart(&mut self) -> anyhow::Result<()> {
        self.process = Process::try_spawn(Log::temporary(&self.name), &mut self.command)?;
        self.wait_until_listening().await
    }

    async fn start(
        binary: &Path,
        parent: &Path,
        name: &str,
        settings: &[&str],
    ) -> anyhow::Result<JobTracker> {
        let (client, peer, dir) = (ports::reserve(HOST), ports::reserve(HOST), parent.join(name));
        let mut command = isolated_command(binary);
        command.current_dir(parent).args(["jobtracker", "--config", CONFIG_FILE, "--node-name", name]);
        command.args(["--listen-client", &client.to_string(), "--listen-peer", &peer.to_string()]);
        command.arg("--data-dir").arg(&dir).args(settings.iter().flat_map(|setting| ["--set", setting]));
        let process = Process::try_spawn(Log::temporary(name), &mut command)?;
        let mut node = JobTracker { name: name.to_owned(), dir, process, client, peer, command };
        node.wait_until_listening().await?;
        Ok(node)
    }

    async fn wait_until_listening(&mut self) -> anyhow::Result<()> {
        // The pause is short, because `scale` measures the time of a restart.
        let wait = Wait::new("a JobTracker to listen").pause_max(Duration::from_millis(5));
        try_until(wait, async || match self.process.exit_status() {
            Some(status) => anyhow::bail!("{} exited ({status}):\n{}", self.name, self.process.log().tail()),
            None => Ok([self.client, self.peer].iter().all(|address| TcpStream::connect(address).is_ok())),
        })
        .await
    }
}

fn addresses(jobtrackers: &[JobTracker]) -> String {
    jobtrackers.iter().map(JobTracker::address).collect::<Vec<_>>().join(",")
}

async fn initialize(jobtrackers: &[JobTracker]) -> anyhow::Result<()> {
    let addresses = jobtrackers.iter().map(|node| node.peer.to_string()).collect();
    let mut client = ClusterServiceClient::connect(jobtrackers[0].url()).await?;
    client.init(pb::InitRequest { addresses, ..Default::default() }).await?;
    Ok(())
}

/// Forms a cluster that requires tokens, and returns the first token. Only the JobTracker that founds the cluster
/// can issue it, so each one is tried.
fn initialize_secure(binary: &Path, dir: &Path, jobtrackers: &[JobTracker]) -> anyhow::Result<String> {
    let peers = jobtrackers.iter().map(|node| node.peer.to_string()).collect::<Vec<_>>().join(",");
    let mut errors = Vec::new();
    for address in jobtrackers.iter().map(JobTracker::address) {
        let args =
            ["cluster", "init", "--addr", &address, "--join", &peers, "--ca-file", CA_FILE, "-o", "json"];
        match run_cli(binary, dir, &args) {
            Ok(stdout) => {
                let response: serde_json::Value = serde_json::from_slice(&stdout)?;
                return Ok(response["token"].as_str().context("`cluster init` printed no token")?.to_owned());
            }
            Err(error) => errors.push(error.to_string()),
        }
    }
    anyhow::bail!("cannot initialize the cluster:\n{}", errors.join("\n"))
}

/// Sets `finished_runs_max`, after raising the cluster to the newest feature level of its binary.
async fn set_retention(client: &JobClient, runs: u64) -> anyhow::Result<()> {
    let finish = async |channel, request| ClusterServiceClient::new(channel).finish_upgrade(request).await;
    client.call(pb::FinishUpgradeRequest {}, finish).await?;
    let changes = vec![pb::LimitChange { name: "finished_runs_max".into(), value: runs }];
    let set = async |channel, request| ClusterServiceClient::new(channel).set_limits(request).await;
    client.call(pb::SetLimitsRequest { changes, ..Default::default() }, set).await?;
    Ok(())
}

/// Runs a `raftsman` command in `dir`, and returns its standard output.
fn run_cli(binary: &Path, dir: &Path, args: &[&str]) -> anyhow::Result<Vec<u8>> {
    let result = output(isolated_command(binary).current_dir(dir).args(args));
    let stderr = String::from_utf8_lossy(&result.stderr);
    anyhow::ensure!(result.status.success(), "`raftsman {}` failed: {stderr}", args.join(" "));
    Ok(result.stdout)
}
