//! The node under test: `raftsman dev`, which runs a JobTracker and a TaskTracker for `echo` jobs in one
//! process.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::access::plain_channel;

/// How long a start may take.
const START_WITHIN: Duration = Duration::from_secs(20);
/// How long a job may take from submit to completion on a healthy node.
const JOB_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Node {
    child: Child,
    log: PathBuf,
    pub(super) client: String,
    pub(super) peer: String,
}

/// The memory and open files of a process.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResourceUsage {
    pub(super) memory_bytes: u64,
    pub(super) files: usize,
}

impl Node {
    /// # Errors
    /// If the node does not run a job within [`START_WITHIN`].
    pub(super) async fn start(binary: &Path, dir: &Path, port: u16) -> anyhow::Result<Node> {
        fs::create_dir_all(dir)?;
        let log = dir.join("node.log");
        let output = File::create(&log)?;
        let mut command = Command::new(binary);
        command.args(["dev", "--port", &port.to_string(), "--data-dir"]).arg(dir.join("data"));
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        let child = command.spawn().with_context(|| format!("cannot start {}", binary.display()))?;
        let (client, peer) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", port + 1));
        let mut node = Node { child, log, client, peer };
        let begun = Instant::now();
        while let Err(error) = node.run_job("start").await {
            anyhow::ensure!(node.is_running(), "the node exited during startup; see {}", node.log.display());
            anyhow::ensure!(begun.elapsed() < START_WITHIN, "the node does not start: {error:#}");
            sleep(Duration::from_millis(100)).await;
        }
        Ok(node)
    }

    pub(super) fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Submits a job, waits for its success, and returns how long that took.
    ///
    /// # Errors
    /// If the job does not succeed within [`JOB_WITHIN`].
    pub(super) async fn run_job(&self, task: &str) -> anyhow::Result<Duration> {
        let begun = Instant::now();
        let mut jobs = JobServiceClient::new(plain_channel(&self.client));
        let exchange = async {
            let job = pb::Job {
                task_id: task.into(),
                node_group: "default".into(),
                kind: "echo".into(),
                ..pb::Job::default()
            };
            let request = pb::SubmitRequest { jobs: vec![job], ..pb::SubmitRequest::default() };
            let submitted = jobs.submit(request).await?.into_inner();
            let id = submitted.results.into_iter().next().context("the submit returned no result")?.job_id;
            let target = Some(pb::wait_request::Target::JobId(id));
            let ended =
                jobs.wait(pb::WaitRequest { target, ..pb::WaitRequest::default() }).await?.into_inner();
            anyhow::ensure!(ended.state() == pb::JobState::Succeeded, "the job is {:?}", ended.state());
            Ok(())
        };
        timeout(JOB_WITHIN, exchange).await.with_context(|| format!("{task} took too long"))??;
        Ok(begun.elapsed())
    }

    pub(super) fn footprint(&self) -> anyhow::Result<ResourceUsage> {
        let process = format!("/proc/{}", self.child.id());
        let status = fs::read_to_string(format!("{process}/status")).context("the process has exited")?;
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .context("the process status has no VmRSS")?;
        let kib: u64 = line.trim().trim_end_matches("kB").trim().parse().context("VmRSS is not a number")?;
        Ok(ResourceUsage { memory_bytes: kib << 10, files: fs::read_dir(format!("{process}/fd"))?.count() })
    }

    /// Returns the log lines that report a panic.
    pub(super) fn panics(&self) -> anyhow::Result<Vec<String>> {
        let log = String::from_utf8_lossy(&fs::read(&self.log)?).into_owned();
        Ok(log.lines().filter(|line| line.contains("panicked")).map(str::to_owned).collect())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // If the process has already exited, that was reported earlier.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
