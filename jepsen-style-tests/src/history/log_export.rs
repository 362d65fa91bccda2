//! Follows the log export of every JobTracker for the whole test run. Reading the log afterwards would not
//! work: snapshots truncate it, and an entry includes replies and digests only if an export was open when it
//! was applied.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use serde::Serialize;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tonic::Code;

use crate::cluster::access::Channel;
use crate::cluster::topology::Cluster;
use crate::generator::spec::ns_of;
use crate::history::format::{AppliedCommand, AppliedEntry};
use crate::history::recorder::Recorder;
use crate::host::timestamps::{monotonic_ns, text_of_ns};

/// A record may hold a whole batch of jobs.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
const RETRY_DELAY: Duration = Duration::from_millis(100);
const DIGEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for opening an export, after which it is retried. hyper may never complete a request that is
/// being queued while its JobTracker is killed.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);

/// The log exports of all JobTrackers.
#[derive(Debug)]
pub(crate) struct LogExports {
    /// The exports of the temporary members are last.
    exports: Vec<Arc<LogExport>>,
    guests: usize,
    tasks: Vec<JoinHandle<()>>,
}

/// The log export of one JobTracker.
#[derive(Debug)]
struct LogExport {
    node: String,
    channel: Channel,
    record: Recorder,
    /// The last index that was written.
    last: AtomicU64,
}

/// One line of `digests.jsonl`. All JobTrackers are queried at the same point of the test run.
#[derive(Debug, Serialize)]
struct DigestLine<'a> {
    t: u64,
    when: &'a str,
    node: &'a str,
    index: u64,
    digest: &'a str,
    now: String,
}

impl LogExports {
    /// Follows each JobTracker across its restarts.
    ///
    /// # Errors
    /// If a file cannot be created.
    pub(crate) fn follow(cluster: &Cluster, run_dir: &Path) -> anyhow::Result<LogExports> {
        let mut exports = LogExports { exports: Vec::new(), guests: cluster.guests.len(), tasks: Vec::new() };
        for node in cluster.nodes.iter().chain(&cluster.guests) {
            let record = Recorder::create(&run_dir.join("nodes").join(&node.name).join("log.jsonl"))?;
            let channel = cluster.admin.channel(&node.name);
            let export = LogExport { node: node.name.clone(), channel, record, last: AtomicU64::new(0) };
            let export = Arc::new(export);
            exports.tasks.push(tokio::spawn(Arc::clone(&export).forever()));
            exports.exports.push(export);
        }
        Ok(exports)
    }

    /// Waits until every export has reached `index`. Temporary members are exempt, because they have left the
    /// cluster.
    pub(crate) async fn reach(&self, index: u64, time_limit: Duration) {
        let began = Instant::now();
        for export in &self.exports[..self.exports.len() - self.guests] {
            while export.last.load(Ordering::SeqCst) < index && !export.has_ended(&self.tasks) {
                if began.elapsed() > time_limit {
                    let last = export.last.load(Ordering::SeqCst);
                    println!("  the export of {} ends at {last} before {index}", export.node);
                    break;
                }
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// # Errors
    /// If the disk of the harness is full.
    pub(crate) fn end(self) -> anyhow::Result<()> {
        self.tasks.iter().for_each(JoinHandle::abort);
        self.exports.iter().try_for_each(|export| export.record.flush())
    }
}

impl LogExport {
    /// An export task ends only if the binary does not support log exports.
    fn has_ended(&self, tasks: &[JoinHandle<()>]) -> bool {
        tasks.iter().all(JoinHandle::is_finished)
    }

    async fn forever(self: Arc<LogExport>) {
        loop {
            if let Err(status) = self.once().await
                && status.code() == Code::Unimplemented
            {
                return println!("  {} exports no log", self.node);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn once(&self) -> Result<(), tonic::Status> {
        let mut cluster =
            ClusterServiceClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let from_index = self.last.load(Ordering::SeqCst) + 1;
        let opening = cluster.export_log(pb::ExportLogRequest { from_index, follow: true });
        let Ok(opened) = timeout(OPEN_TIMEOUT, opening).await else {
            return Err(tonic::Status::deadline_exceeded("the export did not open in time"));
        };
        let mut records = opened?.into_inner();
        while let Some(record) = records.message().await? {
            let index = record.index;
            let applied = applied(record).map_err(|error| tonic::Status::internal(format!("{error:#}")))?;
            self.record.append(|_| applied);
            self.last.store(index, Ordering::SeqCst);
        }
        Ok(())
    }
}

fn applied(record: pb::ExportLogResponse) -> anyhow::Result<AppliedEntry> {
    let mut commands = Vec::new();
    for command in &record.commands {
        let reply = (!command.reply_json.is_empty()).then(|| serde_json::from_str(&command.reply_json));
        commands.push(AppliedCommand {
            command: serde_json::from_str(&command.command_json).context("a command is not valid JSON")?,
            reply: reply.transpose().context("a reply is not valid JSON")?,
        });
    }
    Ok(AppliedEntry {
        index: record.index,
        term: record.term,
        at: record.at.map(|at| text_of_ns(ns_of(&at))).unwrap_or_default(),
        digest: (!record.digest.is_empty()).then_some(record.digest),
        commands,
    })
}

/// Queries the digests of all JobTrackers until they are at the same index. Records the digests and returns
/// that index, or `None` if the binary does not support digests.
///
/// # Errors
/// If the digests differ, which means that the states have diverged, or if the nodes do not reach the same
/// index in time.
pub(crate) async fn digests(
    cluster: &Cluster,
    record: &Recorder,
    when: &str,
    time_limit: Duration,
) -> anyhow::Result<Option<u64>> {
    let began = Instant::now();
    let mut at_least_index = 1;
    loop {
        let mut responses = Vec::new();
        for node in &cluster.nodes {
            match digest(cluster.admin.channel(&node.name), at_least_index).await {
                Ok(response) => responses.push((node.name.as_str(), response)),
                Err(status) if status.code() == Code::Unimplemented => return Ok(None),
                Err(_) => {}
            }
        }
        let greatest = responses.iter().map(|(_, response)| response.index).max().unwrap_or(1);
        let together = responses.iter().all(|(_, response)| response.index == greatest);
        if together && responses.len() == cluster.nodes.len() {
            for (node, response) in &responses {
                let now = response.now.map(|at| text_of_ns(ns_of(&at))).unwrap_or_default();
                let (index, digest) = (response.index, response.digest.as_str());
                record.append(|_| DigestLine { t: monotonic_ns(), when, node, index, digest, now });
            }
            let same = responses.iter().all(|(_, response)| response.digest == responses[0].1.digest);
            anyhow::ensure!(same, "{when}: the digests at {greatest} differ: {responses:?}");
            println!("  {when}: all nodes have digest {} at {greatest}", responses[0].1.digest);
            return Ok(Some(greatest));
        }
        anyhow::ensure!(
            began.elapsed() < time_limit,
            "{when}: the JobTrackers did not reach the same index: {responses:?}"
        );
        at_least_index = greatest;
        sleep(RETRY_DELAY).await;
    }
}

async fn digest(channel: Channel, at_least_index: u64) -> Result<pb::DigestResponse, tonic::Status> {
    let mut cluster = ClusterServiceClient::new(channel);
    let call = cluster.digest(pb::DigestRequest { at_least_index });
    let result = timeout(DIGEST_TIMEOUT, call).await;
    Ok(result.map_err(|_| tonic::Status::deadline_exceeded("the digest request timed out"))??.into_inner())
}
