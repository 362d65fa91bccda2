//! `raftsman dev`: runs a development cluster and a TaskTracker in one process.
//!
//! It is not for production: it listens only on loopback, has no authentication, and deletes its data by
//! default.

mod demo;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::join_all;
use raftsman_api::services::cluster::init;
use raftsman_client::JobClient;
use raftsman_connection::Access;
use raftsman_domain::http_request::{HTTP_KIND, V2_LABEL};
use raftsman_domain::{OutboxName, Scope};
use raftsman_jobtracker::{ClientPort, JobTracker, NodeOptions, OutboxOptions, OutboxSource};
use raftsman_net::tls::{Mode, Trust};
use raftsman_outbox::Database;
use raftsman_protocol::pb;
use raftsman_tasktracker::{RequestOptions, RequestRunner, ShellRunner, TaskTracker, TaskTrackerError};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::common::failure::{CommandResult, Failure};
use super::common::logging::{self, LogStyle};
use super::common::output::print_stdout;
use super::common::shutdown::register_shutdown_signal;
use super::common::url_flags::UrlFlags;
use super::job::NODE_GROUP_DEFAULT;
use super::job_files::parse_steps;
use super::jobtracker::RunningNode;

/// More nodes in one process would demonstrate nothing more.
const NODES_MAX: u16 = 5;
/// The number of jobs that the TaskTracker runs at once.
const CONCURRENCY: u32 = 8;
/// A development cluster stores very little, so it should also work on a nearly full disk.
const DISK_FREE_MIN_PERCENT: u64 = 1;
/// The request timeout, which must be longer than the first election takes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// How long running jobs have to finish after Ctrl-C.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Run a local development cluster with no configuration or authentication
///
/// Data is deleted on exit unless you pass --data-dir. A built-in TaskTracker in node group
/// `default` runs three kinds of job: `echo` returns the payload, `sh` runs it as a shell
/// script, and `raftsman.http` calls a URL on loopback or under an --allow-url prefix.
///
/// Examples:
///   raftsman dev
///   raftsman dev --nodes 3 --demo
///   raftsman dev --once
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Dev {
    /// Number of JobTrackers, from 1 to 5
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    nodes: u16,
    /// Client port of the first JobTracker. Its peer port and the other nodes use the following ports; 0
    /// picks free ports
    #[arg(long, default_value_t = 5870)]
    port: u16,
    /// Store data in this directory. Default: a temporary directory that is deleted on exit
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// Run a first job, then create sample jobs, including a workflow and a job that runs every 10 seconds
    #[arg(long)]
    demo: bool,
    /// Run one job, print its result and exit
    #[arg(long, conflicts_with = "demo")]
    once: bool,
    /// Turn the rows of the table raftsman_outbox in this PostgreSQL or MySQL database into jobs of any node group and kind
    #[arg(long, value_name = "URL")]
    outbox: Option<String>,
    /// If params such as `n` and `N` would share a variable of a script, leave it unset instead of failing the job
    #[arg(long)]
    unset_ambiguous_params: bool,
    #[command(flatten)]
    urls: UrlFlags,
    /// Log filter; RAFTSMAN_LOG takes precedence
    // openraft also returns every error that it logs, and it logs errors after a Ctrl-C, which is not a
    // failure.
    #[arg(long, default_value = "error,openraft=off,raftsman::outbox=warn", value_name = "FILTER")]
    log: String,
}

/// The data directory of the development cluster.
enum DataDir {
    Persistent(PathBuf),
    Temporary(TempDir),
}

impl DataDir {
    fn path(&self) -> &Path {
        match self {
            DataDir::Persistent(path) => path,
            DataDir::Temporary(directory) => directory.path(),
        }
    }
}

/// The running components, in the order in which they are stopped.
struct DevCluster {
    tasktracker: JoinHandle<Result<(), TaskTrackerError>>,
    stop_tasktracker: CancellationToken,
    nodes: Vec<RunningNode>,
    data: DataDir,
}

impl Dev {
    pub(super) async fn run(self) -> CommandResult {
        if !(1..=NODES_MAX).contains(&self.nodes) {
            return Err(Failure::usage(
                "--nodes",
                format!("is {}; must be between 1 and {NODES_MAX}", self.nodes),
            ));
        }
        if let Some(url) = &self.outbox {
            Database::from_url(url).map_err(|error| Failure::usage("--outbox", error.to_string()))?;
        }
        logging::start(LogStyle::Text, &self.log)?;
        if cfg!(debug_assertions) {
            super::common::output::print_stderr(format_args!(
                "note: {}",
                super::jobtracker::UNOPTIMISED_NOTICE
            ));
        }
        let stopped = register_shutdown_signal().await;
        let dev_cluster = self.start().await?;
        let result = tokio::select! {
            result = self.serve(&dev_cluster) => result,
            () = stopped => Ok(()),
        };
        dev_cluster.stop().await;
        result
    }

    async fn start(&self) -> Result<DevCluster, Failure> {
        let requests = RequestRunner::new(&RequestOptions {
            allows_loopback: true,
            ..self.urls.options(Trust::System)
        })?;
        let data = match &self.data_dir {
            Some(path) => DataDir::Persistent(path.clone()),
            None => DataDir::Temporary(
                TempDir::with_prefix("raftsman-dev-").context("cannot create a temporary directory")?,
            ),
        };
        let mut bound = Vec::new();
        for number in 0..self.nodes {
            bound.push(RunningNode::bind(self.options(number, data.path())?).await?);
        }
        // Clients are served only afterwards, so that none of them sees the cluster below its feature level.
        create_cluster(&bound).await?;
        let nodes: Vec<RunningNode> =
            bound.into_iter().map(|(tracker, port)| RunningNode::serve(tracker, port)).collect();
        let stop_tasktracker = CancellationToken::new();
        let configure = |runner: ShellRunner| {
            let runner = runner.supervised();
            if self.unset_ambiguous_params { runner.unset_ambiguous_params() } else { runner }
        };
        let tasktracker = TaskTracker::builder(NODE_GROUP_DEFAULT)
            .addresses(addresses(&nodes))
            .access(Access::new().tls(Mode::Off))
            .identity("dev")
            .concurrency(CONCURRENCY)
            .drain_timeout(DRAIN_TIMEOUT)
            .register_raw("echo", configure(ShellRunner::command("cat")))
            .register_raw("sh", configure(ShellRunner::script_from_payload()).step_parser(parse_steps))
            .register_raw(HTTP_KIND, requests)
            .label(V2_LABEL.0, V2_LABEL.1)
            .run_until(stop_tasktracker.clone().cancelled_owned());
        let tasktracker = tokio::spawn(tasktracker);
        Ok(DevCluster { tasktracker, stop_tasktracker, nodes, data })
    }

    fn options(&self, number: u16, data: &Path) -> Result<NodeOptions, Failure> {
        let port = |offset: u16| match self.port {
            0 => Ok(0),
            first => first.checked_add(2 * number + offset).ok_or_else(|| {
                Failure::usage("--port", format!("is {first}; the cluster's ports would exceed 65535"))
            }),
        };
        let name = format!("n{}", number + 1);
        Ok(NodeOptions {
            listen_client: format!("127.0.0.1:{}", port(0)?),
            listen_peer: format!("127.0.0.1:{}", port(1)?),
            disk_free_min_percent: DISK_FREE_MIN_PERCENT,
            outboxes: self.outbox.iter().map(|url| outbox_options(url)).collect(),
            ..NodeOptions::on_loopback(name.clone(), data.join(name))
        })
    }

    /// Prints the banner and runs the requested sample jobs. It returns only with
    /// `--once` or on an error.
    async fn serve(&self, dev_cluster: &DevCluster) -> CommandResult {
        let client = JobClient::builder()
            .addresses(addresses(&dev_cluster.nodes))
            .access(Access::new().tls(Mode::Off))
            .identity("dev")
            .node_group(NODE_GROUP_DEFAULT)
            .request_timeout(REQUEST_TIMEOUT)
            .connect()
            .await?;
        print_stdout(banner(dev_cluster))?;
        if self.once || self.demo {
            first_job(&client).await?;
        }
        if self.once {
            return Ok(());
        }
        if self.demo {
            demo::start(&client, &dev_cluster.nodes[0].tracker).await?;
        }
        print_stdout(usage_hint(&dev_cluster.nodes))?;
        std::future::pending().await
    }
}

impl DevCluster {
    async fn stop(self) {
        self.stop_tasktracker.cancel();
        match self.tasktracker.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => raftsman_log::error!(%error, "the tasktracker failed"),
            Err(error) => raftsman_log::error!(%error, "the tasktracker panicked"),
        }
        // Stop all nodes at once. Otherwise the last ones would try to transfer leadership with no peer left.
        join_all(self.nodes.iter().map(RunningNode::stop)).await;
    }
}

fn outbox_options(url: &str) -> OutboxOptions {
    OutboxOptions {
        name: OutboxName::new("dev").expect("the name is valid"),
        source: OutboxSource::development(url),
        scope: Scope::default(),
        lag_max: OutboxOptions::LAG_MAX_DEFAULT,
    }
}

fn addresses(nodes: &[RunningNode]) -> String {
    nodes.iter().map(|node| node.tracker.client_addr().to_string()).collect::<Vec<_>>().join(",")
}

/// Initializes the cluster. This has no effect on a data directory from an earlier run.
async fn create_cluster(nodes: &[(JobTracker, ClientPort)]) -> CommandResult {
    let addresses = nodes.iter().map(|(tracker, _)| tracker.peer_addr().to_string()).collect();
    // Any other node would forward the call to the founder's client port, which is not served yet.
    let (founder, _) = nodes
        .iter()
        .min_by_key(|(tracker, _)| (tracker.raft().identity().cluster().is_none(), tracker.raft().id()))
        .expect("there is at least one node");
    let request = tonic::Request::new(pb::InitRequest { addresses, ..Default::default() });
    match init::init(founder, request).await {
        Ok(_) => Ok(()),
        Err(status) => {
            Err(Failure::Failed(anyhow::anyhow!("cannot create the cluster: {}", status.message())))
        }
    }
}

async fn first_job(client: &JobClient) -> CommandResult {
    let script = "echo hello from $(uname -s); echo one plus one is $((1 + 1))";
    print_stdout(format_args!("\n$ raftsman job submit sh --payload '{script}' --wait"))?;
    let job = client.submit_raw("sh", script).run_timeout(Duration::from_secs(10)).await?;
    let ended = job.wait(Some(REQUEST_TIMEOUT)).await?;
    let (state, run) = (ended.state(), ended.run.unwrap_or_default());
    let tasktracker = run.attempts.last().map(|attempt| attempt.tasktracker.clone()).unwrap_or_default();
    print_stdout(format_args!(
        "job {} finished: {} on TaskTracker {tasktracker}",
        job.id(),
        super::common::json::job_state(state)
    ))?;
    for line in String::from_utf8_lossy(&run.result).lines() {
        print_stdout(format_args!("  {line}"))?;
    }
    match state == pb::JobState::Succeeded {
        true => Ok(()),
        false => Err(Failure::Failed(anyhow::anyhow!("the first job did not succeed: {}", run.error))),
    }
}

fn banner(dev_cluster: &DevCluster) -> String {
    let first = &dev_cluster.nodes[0].tracker;
    let all: Vec<String> = dev_cluster
        .nodes
        .iter()
        .map(|node| format!("{} {}", node.tracker.name(), node.tracker.client_addr()))
        .collect();
    let retention = match &dev_cluster.data {
        DataDir::Persistent(_) => "kept on exit",
        DataDir::Temporary(_) => "deleted on exit; --data-dir keeps it",
    };
    format!(
        "raftsman {} dev: no authentication, loopback only; not for production\n  \
         Console      http://{}/\n  \
         JobTrackers  {}\n  \
         TaskTracker  dev, node group {NODE_GROUP_DEFAULT}, kinds echo, sh and {HTTP_KIND}\n  \
         Metrics      http://{}/metrics\n  \
         Data         {} ({retention})",
        env!("CARGO_PKG_VERSION"),
        first.client_addr(),
        all.join(", "),
        first.client_addr(),
        dev_cluster.data.path().display(),
    )
}

fn usage_hint(nodes: &[RunningNode]) -> String {
    // Commands use port 5870 by default, so `--addr` is needed only for another port.
    let addr = match nodes[0].tracker.client_addr().port() {
        5870 => String::new(),
        _ => format!(" --addr {}", nodes[0].tracker.client_addr()),
    };
    format!("\nTry:  raftsman{addr} job submit echo --payload '{{\"hi\":1}}' --wait\nPress Ctrl-C to stop.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn every_node_has_left_the_first_level_when_it_starts_to_serve_clients() {
        let dev = Dev {
            nodes: 3,
            port: 0,
            data_dir: None,
            demo: false,
            once: false,
            outbox: None,
            unset_ambiguous_params: false,
            urls: UrlFlags::default(),
            log: String::new(),
        };
        let started = dev.start().await.unwrap_or_else(|failure| panic!("{}", failure.message()));
        for node in &started.nodes {
            assert!(node.tracker.with_state(|machine| machine.feature_level()) > 1);
        }
        started.stop().await;
    }
}
