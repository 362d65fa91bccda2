//! `raftsman jobtracker`: runs one JobTracker until it receives a shutdown signal.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use raftsman_jobtracker::config::{ConfigSources, Flag, LoadedConfig, LogFormat, load};
use raftsman_jobtracker::{ClientPort, JobTracker, NodeError, NodeOptions, single_node};
use raftsman_platform::{FileShares, log_queue};
use raftsman_tasktracker::shutdown_signal;
use tokio::task::JoinHandle;

use super::common::failure::{CommandResult, Failure};
use super::common::logging::{self, LogStyle};
use super::common::shutdown::{ignore_reload_signal, register_shutdown_signal};

/// Shown when a server starts, so that a development build is not benchmarked or deployed by mistake.
pub(super) const UNOPTIMISED_NOTICE: &str =
    "this binary is unoptimised and slow; `make build` builds an optimised one";

/// The configuration file that is read if it exists and `--config` is not given.
const FILE_DEFAULT: &str = "/etc/raftsman/raftsman.toml";

/// Run a JobTracker
///
/// With --single, it is a cluster of one. Otherwise start every node with the same --join list,
/// then run `raftsman cluster init` once. On SIGTERM, the JobTracker transfers leadership and
/// shuts down.
///
/// Examples:
///   raftsman jobtracker --config /etc/raftsman/raftsman.toml
///   raftsman jobtracker --node-name n1 --data-dir /tmp/n1 --join n1:5871,n2:5871,n3:5871
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Run {
    #[command(flatten)]
    settings: Settings,
}

/// The configuration file and the settings that are given on the command line.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct Settings {
    /// Configuration file. Default: /etc/raftsman/raftsman.toml, if it exists
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Human-readable name of this node (node.name)
    #[arg(long, value_name = "NAME")]
    node_name: Option<String>,
    /// Directory for the Raft log and the state (node.data_dir)
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<String>,
    /// Peer addresses of the initial JobTrackers; use the same list on every node (node.join)
    #[arg(long, value_name = "PEERS")]
    join: Option<String>,
    /// Be a cluster of one, and create it if the data directory is empty (node.single)
    #[arg(long)]
    single: bool,
    /// Address at which other JobTrackers reach this node (node.advertise)
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Address at which clients and TaskTrackers reach this node (node.advertise_client)
    #[arg(long, value_name = "HOST:PORT")]
    advertise_client: Option<String>,
    /// Address to listen on for clients (listen.client)
    #[arg(long, value_name = "IP:PORT")]
    listen_client: Option<String>,
    /// Address to listen on for other JobTrackers (listen.peer)
    #[arg(long, value_name = "IP:PORT")]
    listen_peer: Option<String>,
    /// Allow listening on non-loopback addresses without TLS and authentication (listen.insecure)
    #[arg(long)]
    insecure: bool,
    /// Log format: text or json (telemetry.log_format)
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// Override any setting in `raftsman help configuration`; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = key_and_value)]
    set: Vec<(String, String)>,
}

fn key_and_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE, such as raft.heartbeat=50ms")?;
    Ok((key.into(), value.into()))
}

impl Settings {
    /// Loads the configuration from the defaults, the file, the environment and these flags, in increasing
    /// precedence.
    ///
    /// # Errors
    /// Reports all invalid settings together.
    pub(super) fn load(self) -> anyhow::Result<LoadedConfig> {
        let exists = |path: &&str| Path::new(path).exists();
        let file = self.config.clone().or_else(|| Some(FILE_DEFAULT).filter(exists).map(PathBuf::from));
        let environment = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        load(&ConfigSources { file, environment, flags: self.flags() }).context("invalid configuration")
    }

    fn flags(self) -> Vec<Flag> {
        let named = [
            ("--node-name", "node.name", self.node_name),
            ("--data-dir", "node.data_dir", self.data_dir),
            ("--join", "node.join", self.join),
            ("--single", "node.single", self.single.then(|| "true".into())),
            ("--advertise", "node.advertise", self.advertise),
            ("--advertise-client", "node.advertise_client", self.advertise_client),
            ("--listen-client", "listen.client", self.listen_client),
            ("--listen-peer", "listen.peer", self.listen_peer),
            ("--insecure", "listen.insecure", self.insecure.then(|| "true".into())),
            ("--log-format", "telemetry.log_format", self.log_format),
        ];
        let flag = |name: &str, key: &str, value| Flag { name: name.into(), key: key.into(), value };
        let given = named.into_iter().filter_map(|(name, key, value)| Some(flag(name, key, value?)));
        let set = self.set.into_iter().map(|(key, value)| flag("--set", &key, value));
        given.chain(set).collect()
    }
}

impl Run {
    pub(super) async fn run(self) -> CommandResult {
        ignore_reload_signal()?;
        let config = self.settings.load()?.config;
        let style = match config.telemetry.log_format {
            LogFormat::Text => LogStyle::Text,
            LogFormat::Json => LogStyle::Json,
        };
        log_queue::start().context("cannot start the thread that writes the log")?;
        logging::start(style, &config.telemetry.log_filter)?;
        if cfg!(debug_assertions) {
            raftsman_log::warn!("{UNOPTIMISED_NOTICE}");
        }
        let options = config.node_options(&host_name());
        options.open_ports().into_iter().for_each(|why| raftsman_log::warn!("{why}"));
        let mut stop = register_shutdown_signal().await;
        if options.single {
            let created = single_node::create_cluster(&options, config.first_token()).await;
            created.with_context(|| format!("cannot create a cluster in {}", options.data_dir.display()))?;
        }
        let node = tokio::select! {
            node = RunningNode::start(options) => node?,
            () = &mut stop => return Ok(()),
        };
        raftsman_log::info!(
            name = node.tracker.name(), client = %node.tracker.client_addr(), peer = %node.tracker.peer_addr(), "started"
        );
        node.run_until(stop).await
    }
}

/// Raises the soft limit on open files to the hard limit. Many systems start processes with a soft limit of
/// only 1,024.
fn raise_open_files(connections_max: u64) {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            raftsman_log::warn!(%error, "cannot raise the open file limit");
        }
    }
    let takes = FileShares::now().clients;
    if takes < connections_max {
        let files = getrlimit(Resource::Nofile).current;
        raftsman_log::warn!(
            files,
            takes,
            connections_max,
            "the open file limit is too low for listen.connections_max, so fewer connections \
             will be accepted; raise the hard limit (LimitNOFILE) or lower the setting"
        );
    }
}

pub(super) fn host_name() -> String {
    let name = hostname::get().ok().and_then(|name| name.into_string().ok()).unwrap_or_default();
    let name: String = name.chars().filter(|c| !c.is_control()).take(64).collect();
    if name.is_empty() { "jobtracker".into() } else { name }
}

/// A running JobTracker and the task that serves its client port.
pub(super) struct RunningNode {
    pub(super) tracker: JobTracker,
    client_port: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl RunningNode {
    /// Starts the JobTracker and serves its client port.
    ///
    /// # Errors
    /// Fails if a port is in use or the data directory is unusable.
    pub(super) async fn start(options: NodeOptions) -> Result<RunningNode, Failure> {
        let (tracker, port) = RunningNode::bind(options).await?;
        Ok(RunningNode::serve(tracker, port))
    }

    /// Starts the JobTracker. Connections to its client port wait until [`RunningNode::serve`] is called.
    ///
    /// # Errors
    /// Fails if a port is in use or the data directory is unusable.
    pub(super) async fn bind(options: NodeOptions) -> Result<(JobTracker, ClientPort), Failure> {
        raise_open_files(options.connections.max as u64);
        let data_dir = options.data_dir.clone();
        JobTracker::start(options).await.map_err(|error| with_hint(error, &data_dir))
    }

    pub(super) fn serve(tracker: JobTracker, port: ClientPort) -> RunningNode {
        raftsman_outbox::start(&tracker);
        let client_port = tokio::spawn(raftsman_api::serve(tracker.clone(), port));
        RunningNode { tracker, client_port }
    }

    /// Runs until `shutdown` completes, then stops gracefully. A second signal ends the process immediately.
    pub(super) async fn run_until(mut self, shutdown: impl Future<Output = ()>) -> CommandResult {
        tokio::select! {
            () = shutdown => {}
            error = self.tracker.raft().repair_timed_out() => {
                raftsman_log::error!(%error, "stopping without a repair");
                self.stop().await;
                return Err(Failure::Failed(error.into()));
            }
            error = single_node::wait_for_other_members(&self.tracker) => {
                self.stop().await;
                return Err(Failure::Failed(error.into()));
            }
            ended = &mut self.client_port => {
                let ended = ended.context("the client port panicked")?;
                return ended.context("the client port closed").map_err(Failure::from);
            }
        }
        tokio::select! {
            () = self.stop() => Ok(()),
            () = shutdown_signal() => Err(Failure::Interrupted),
            error = self.kill_if_disk_hangs() => Err(Failure::Failed(error)),
        }
    }

    /// Kills this process once its disk hangs, because even `exit` would wait for RocksDB's threads. No acknowledged write is lost.
    async fn kill_if_disk_hangs(&self) -> anyhow::Error {
        const WAIT_MAX: Duration = Duration::from_secs(10);
        tokio::time::sleep(WAIT_MAX / 2).await;
        while self.tracker.raft().disk_health().stalled_for < WAIT_MAX {
            tokio::time::sleep(WAIT_MAX / 10).await;
        }
        raftsman_log::error!("the disk does not respond; exiting without closing the databases");
        log_queue::flush();
        let killed = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL);
        anyhow::anyhow!("the disk does not respond, and the process could not end itself: {killed:?}")
    }

    /// Transfers leadership, finishes in-flight requests and closes the storage.
    pub(super) async fn stop(&self) {
        raftsman_log::info!(name = self.tracker.name(), "stopping");
        self.tracker.shutdown().await;
    }
}

/// Converts a startup error into a failure with a hint on how to fix it.
fn with_hint(error: NodeError, data_dir: &Path) -> Failure {
    let hint = match &error {
        NodeError::Listen { error, .. } if error.kind() == std::io::ErrorKind::AddrInUse => {
            "is another JobTracker running? choose other ports with --listen-client and --listen-peer"
                .to_owned()
        }
        NodeError::Listen { .. } => "see [listen] in `raftsman help configuration`".to_owned(),
        NodeError::Store(_) | NodeError::Storage(_) | NodeError::Secret(_) => {
            format!("the data directory is {}", data_dir.display())
        }
        NodeError::Superseded { .. } => format!(
            "empty {0} and add this node to that cluster; or, if the recovery was a drill, see \
             `raftsman cluster reinstate --data-dir {0}`",
            data_dir.display()
        ),
        NodeError::FormerClusterLeads { .. } => format!(
            "to continue with that cluster, empty {}; to continue with this one, stop all nodes of that cluster first",
            data_dir.display()
        ),
        NodeError::Tls(_) => "see [tls] in `raftsman help configuration`".to_owned(),
        NodeError::Start(_) => "see [raft] in `raftsman help configuration`".to_owned(),
    };
    Failure::Failed(anyhow::anyhow!("{error}; {hint}"))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        settings: Settings,
    }

    #[test]
    fn each_flag_sets_its_setting_and_is_reported_as_the_source() {
        let line = "jobtracker --node-name n1 --data-dir /d --join a:1,b:2 --advertise a:1 --advertise-client a:3 \
                    --listen-client 127.0.0.1:0 --listen-peer 0.0.0.0:7 --insecure --log-format json --set raft.heartbeat=50ms";
        let settings = TestCli::try_parse_from(line.split_whitespace())
            .unwrap_or_else(|error| panic!("{error}"))
            .settings;
        let layers = ConfigSources { flags: settings.flags(), ..ConfigSources::default() };
        let loaded = load(&layers).unwrap();
        let changed = loaded.effective().into_iter().filter(|setting| setting.origin != "default");
        let lines: Vec<String> = changed
            .map(|setting| format!("{} = {} ({})", setting.key, setting.value, setting.origin))
            .collect();
        expect_test::expect![[r#"
            node.name = "n1" (flag --node-name)
            node.data_dir = "/d" (flag --data-dir)
            node.advertise = "a:1" (flag --advertise)
            node.advertise_client = "a:3" (flag --advertise-client)
            node.join = ["a:1", "b:2"] (flag --join)
            listen.client = "127.0.0.1:0" (flag --listen-client)
            listen.peer = "0.0.0.0:7" (flag --listen-peer)
            listen.insecure = true (flag --insecure)
            raft.heartbeat = "50ms" (flag --set)
            telemetry.log_format = "json" (flag --log-format)"#]]
        .assert_eq(&lines.join("\n"));
    }

    #[tokio::test]
    async fn port_in_use_error_names_the_address_and_the_fix() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = taken.local_addr().unwrap().to_string();
        let directory = tempfile::tempdir().unwrap();
        let options = NodeOptions {
            listen_client: address.clone(),
            ..NodeOptions::on_loopback("n1", directory.path())
        };
        let failure = RunningNode::start(options).await.err().expect("the port is in use");
        let message = failure.message();
        assert!(message.contains(&format!("cannot listen on {address}")), "{message}");
        assert!(message.contains("--listen-client"), "{message}");
        assert_eq!(failure.exit_code(), 1);
    }
}
