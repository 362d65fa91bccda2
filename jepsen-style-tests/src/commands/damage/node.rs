//! One JobTracker process of the damage campaign, on a loopback address of its own.

use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;

use crate::cluster::access::plain_channel;

/// The longest wait for any condition. It only matters when a run fails, or the machine is overloaded.
const WAIT_MAX: Duration = Duration::from_secs(90);
const POLL_EVERY: Duration = Duration::from_millis(50);
/// Longer than the server's own deadline for a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) data: PathBuf,
    pub(super) peer: String,
    client: String,
    channel: Channel,
    binary: PathBuf,
    settings: Vec<String>,
    log: PathBuf,
    /// Dropping the handle kills the process.
    process: Option<Child>,
}

impl Node {
    /// Outgoing connections use 127.0.0.1, so on a random loopback address nothing takes a port while the node is down.
    pub(super) fn new(name: String, dir: &Path, binary: &Path, settings: &[String]) -> anyhow::Result<Node> {
        let ip = Ipv4Addr::new(127, fastrand::u8(1..255), fastrand::u8(..), fastrand::u8(1..255));
        let (client, peer) = (TcpListener::bind((ip, 0))?, TcpListener::bind((ip, 0))?);
        let (client, peer) = (client.local_addr()?.to_string(), peer.local_addr()?.to_string());
        Ok(Node {
            data: dir.join(&name),
            log: dir.join(format!("{name}.log")),
            channel: plain_channel(&client),
            binary: binary.to_owned(),
            settings: settings.to_vec(),
            process: None,
            name,
            peer,
            client,
        })
    }

    /// Starts the process and waits until it is serving.
    pub(super) async fn start(&mut self) -> anyhow::Result<()> {
        let starts = self.count_in_log(" started ");
        let log = File::options().create(true).append(true).open(&self.log)?;
        let mut command = Command::new(&self.binary);
        command.args(["jobtracker", "--node-name", &self.name, "--data-dir"]).arg(&self.data);
        command.args(["--listen-client", &self.client, "--listen-peer", &self.peer]);
        command.args(self.settings.iter().flat_map(|setting| ["--set", setting]));
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        let mut process =
            command.spawn().with_context(|| format!("cannot start {}", self.binary.display()))?;
        let started =
            until("the node to start", || async { (self.count_in_log(" started ") > starts).then_some(()) });
        tokio::select! {
            started = started => started.context(self.name.clone())?,
            status = process.wait() => anyhow::bail!("{} exited during startup: {}", self.name, status?),
        }
        self.process = Some(process);
        Ok(())
    }

    /// Sends SIGKILL. Fails if the process has already exited.
    pub(super) async fn kill(&mut self) -> anyhow::Result<()> {
        let Some(mut process) = self.process.take() else { return Ok(()) };
        if let Some(status) = process.try_wait()? {
            anyhow::bail!("{} exited unexpectedly: {status}", self.name);
        }
        Ok(process.kill().await?)
    }

    pub(super) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    pub(super) fn count_in_log(&self, text: &str) -> usize {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).matches(text).count()
    }

    pub(super) fn cluster(&self) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(self.channel.clone())
    }

    pub(super) fn jobs(&self) -> JobServiceClient<Channel> {
        JobServiceClient::new(self.channel.clone())
    }

    pub(super) async fn status(&self) -> Option<pb::StatusResponse> {
        call(self.cluster().status(pb::StatusRequest {})).await
    }
}

/// The response, unless the call fails or takes too long.
pub(super) async fn call<T>(
    call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> Option<T> {
    Some(timeout(CALL_TIMEOUT, call).await.ok()?.ok()?.into_inner())
}

/// Polls until `poll` returns a value, for at most [`WAIT_MAX`].
pub(super) async fn until<T, Poll>(description: &str, poll: impl Fn() -> Poll) -> anyhow::Result<T>
where
    Poll: Future<Output = Option<T>>,
{
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        if let Some(found) = poll().await {
            return Ok(found);
        }
        anyhow::ensure!(Instant::now() < deadline, "timed out after {WAIT_MAX:?} waiting for {description}");
        sleep(POLL_EVERY).await;
    }
}
