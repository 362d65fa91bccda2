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
use tonic::transport::Channel;

use crate::cluster::topology::Cluster;
use crate::generator::spec::ns_of;
use crate::history::format::{AppliedCommand, AppliedEntry};
use crate::history::recorder::Recorder;
use crate::host::timestamps::{monotonic_ns, text_of_ns};

/// A record may hold a whole batch of jobs.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
const BETWEEN_TRIES: Duration = Duration::from_millis(100);
const DIGEST_PATIENCE: Duration = Duration::from_secs(2);
/// The time limit for opening an export, after which it is retried. hyper may never complete a request that is
/// being queued while its JobTracker is killed.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);

/// The log exports of all JobTrackers.
#[derive(Debug)]
pub(crate) struct LogExports {
    /// The exports of the temporary members are last.
    tails: Vec<Arc<LogExport>>,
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
    pub(crate) fn follow(cluster: &Cluster, kept: &Path) -> anyhow::Result<LogExports> {
        let mut tails = LogExports { tails: Vec::new(), guests: cluster.guests.len(), tasks: Vec::new() };
        for node in cluster.nodes.iter().chain(&cluster.guests) {
            let record = Recorder::create(&kept.join("nodes").join(&node.name).join("log.jsonl"))?;
            let channel = cluster.admin.channel(&node.name);
            let tail = LogExport { node: node.name.clone(), channel, record, last: AtomicU64::new(0) };
            let tail = Arc::new(tail);
            tails.tasks.push(tokio::spawn(Arc::clone(&tail).forever()));
            tails.tails.push(tail);
        }
        Ok(tails)
    }

    /// Waits until every export has reached `index`. Temporary members are exempt, because they have left the
    /// cluster.
    pub(crate) async fn reach(&self, index: u64, patience: Duration) {
        let began = Instant::now();
        for tail in &self.tails[..self.tails.len() - self.guests] {
            while tail.last.load(Ordering::SeqCst) < index && !tail.has_ended(&self.tasks) {
                if began.elapsed() > patience {
                    let last = tail.last.load(Ordering::SeqCst);
                    println!("  the export of {} ends at {last} before {index}", tail.node);
                    break;
                }
                sleep(BETWEEN_TRIES).await;
            }
        }
    }

    /// # Errors
    /// If the disk of the harness is full.
    pub(crate) fn end(self) -> anyhow::Result<()> {
        self.tasks.iter().for_each(JoinHandle::abort);
        self.tails.iter().try_for_each(|tail| tail.record.flush())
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
            sleep(BETWEEN_TRIES).await;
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
    patience: Duration,
) -> anyhow::Result<Option<u64>> {
    let began = Instant::now();
    let mut at_least_index = 1;
    loop {
        let mut answers = Vec::new();
        for node in &cluster.nodes {
            match digest(cluster.admin.channel(&node.name), at_least_index).await {
                Ok(answer) => answers.push((node.name.as_str(), answer)),
                Err(status) if status.code() == Code::Unimplemented => return Ok(None),
                Err(_) => {}
            }
        }
        let greatest = answers.iter().map(|(_, answer)| answer.index).max().unwrap_or(1);
        let together = answers.iter().all(|(_, answer)| answer.index == greatest);
        if together && answers.len() == cluster.nodes.len() {
            for (node, answer) in &answers {
                let now = answer.now.map(|at| text_of_ns(ns_of(&at))).unwrap_or_default();
                let (index, digest) = (answer.index, answer.digest.as_str());
                record.append(|_| DigestLine { t: monotonic_ns(), when, node, index, digest, now });
            }
            let same = answers.iter().all(|(_, answer)| answer.digest == answers[0].1.digest);
            anyhow::ensure!(same, "{when}: the digests at {greatest} differ: {answers:?}");
            println!("  {when}: all nodes have digest {} at {greatest}", answers[0].1.digest);
            return Ok(Some(greatest));
        }
        anyhow::ensure!(
            began.elapsed() < patience,
            "{when}: the JobTrackers did not reach the same index: {answers:?}"
        );
        at_least_index = greatest;
        sleep(BETWEEN_TRIES).await;
    }
}

async fn digest(channel: Channel, at_least_index: u64) -> Result<pb::DigestResponse, tonic::Status> {
    let mut cluster = ClusterServiceClient::new(channel);
    let asked = cluster.digest(pb::DigestRequest { at_least_index });
    let answered = timeout(DIGEST_PATIENCE, asked).await;
    Ok(answered.map_err(|_| tonic::Status::deadline_exceeded("the digest request timed out"))??.into_inner())
}
