//! The file formats of a test run: JSON lines that the checker can analyze offline at any time.
//!
//! All times are nanoseconds on the host's monotonic clock, so the order of events across processes is exact.
//! The directory of a test run contains:
//!
//! - `history.jsonl`: client operations.
//! - `exec.jsonl`: executions, as the TaskTrackers observed them.
//! - `answers.jsonl`: the answers to results that passed the balancer.
//! - `effects.jsonl`: writes to the external fenced store.
//! - `heard.jsonl`: feedback that handlers received.
//! - `saves.jsonl`: submissions through FailStores.
//! - `nemesis.jsonl`: faults.
//! - `digests.jsonl`: digests of each node's tables after all faults were healed.
//! - `nodes/<name>/log.jsonl`: the log entries that the node applied, from its log export.
//! - `run.json`: the parameters of the test run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::language::Language;

/// One line of `history.jsonl`: the invocation or completion of an operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Event {
    /// Monotonic time, nanoseconds.
    pub(crate) t: u64,
    /// The logical process. It performs one operation at a time, and is retired after an `info` event.
    pub(crate) p: u64,
    #[serde(rename = "type")]
    pub(crate) kind: EventKind,
    /// The operation: submit, submit_batch, cancel, terminate, retry, get, list.
    pub(crate) f: String,
    /// The request id. All attempts of a request, on any node, form one operation.
    pub(crate) req: String,
    /// The job's task id. `None` for a batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) job: Option<String>,
    /// The node that was called.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<String>,
    /// The arguments (invoke), the result (ok), or the error's `reason` and `retry_after_ms` (fail, info). The
    /// arguments include the client's `language`, unless that is Rust.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub(crate) v: serde_json::Value,
    /// The log index at which the operation was applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) pos: Option<u64>,
    /// The log index that a linearizable read reflects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rdx: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) err: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EventKind {
    Invoke,
    Ok,
    /// The operation was definitely not applied.
    Fail,
    /// The outcome is unknown, so the operation stays open forever.
    Info,
}

/// One line of `exec.jsonl`: an event of an execution, as its TaskTracker observed it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Exec {
    pub(crate) t: u64,
    /// The TaskTracker's identity.
    pub(crate) tracker: String,
    /// The process id, which distinguishes processes with the same identity.
    pub(crate) pid: u32,
    /// Task id.
    pub(crate) job: String,
    pub(crate) run: String,
    /// The scheduled time in RFC 3339 format.
    pub(crate) due: String,
    /// The scheduled time in nanoseconds since the epoch.
    pub(crate) due_ns: i64,
    /// The wall clock when this happened, nanoseconds since the epoch.
    pub(crate) wall_ns: i64,
    pub(crate) attempt: u32,
    /// The fencing token.
    pub(crate) execution: u64,
    pub(crate) ev: ExecEvent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ExecEvent {
    Begin,
    End,
    /// The runner was interrupted by a cancel, a terminate, a timeout or self-fencing.
    Interrupted,
}

/// One line of `answers.jsonl`: a JobTracker's final answer to a result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Answer {
    pub(crate) t: u64,
    /// The TaskTracker's identity.
    pub(crate) tracker: String,
    /// The address to which the balancer sent the result.
    pub(crate) node: String,
    pub(crate) execution: u64,
    pub(crate) outcome: AnswerOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum AnswerOutcome {
    Accepted,
    Stale,
}

/// One line of `effects.jsonl`: a write with a fencing token to the external store, which no fault affects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Effect {
    pub(crate) t: u64,
    pub(crate) job: String,
    pub(crate) run: String,
    pub(crate) execution: u64,
    pub(crate) accepted: bool,
    /// The greatest token that the store had accepted for this run before.
    pub(crate) max_seen: u64,
}

/// One line of `heard.jsonl`: a JobClient's handler received the final state of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ReceivedFeedback {
    pub(crate) t: u64,
    /// The host of the JobClient.
    pub(crate) client: String,
    pub(crate) run: String,
    /// Task id.
    pub(crate) job: String,
    /// The protocol's name for the state, such as `RUN_STATE_SUCCEEDED`.
    pub(crate) state: String,
    pub(crate) attempt: u32,
    /// Whether the handler succeeded.
    pub(crate) ok: bool,
}

/// One line of `saves.jsonl`: the start or the result of a submission by a JobClient with a FailStore.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Save {
    pub(crate) t: u64,
    /// The client's name. All its successive processes use the same FailStore.
    pub(crate) client: String,
    /// The task id, which is unique to the submission.
    pub(crate) task: String,
    pub(crate) ev: SaveEvent,
    /// The submitted job in the format of the log export. Only invoke events have it.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub(crate) spec: serde_json::Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) err: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SaveEvent {
    Invoke,
    /// The cluster accepted the job.
    Committed,
    /// The job was saved in the FailStore.
    Saved,
    /// The submission failed, or its outcome is unknown.
    Failed,
}

/// The kinds of fault that a cluster must tolerate without any delay or reclaim.
pub(crate) const HARMLESS: [&str; 3] = ["dns-down", "dns-slow", "cert-renewal"];
/// The nemesis with which a test run has a balancer. Rule F3 requires its records.
pub(crate) const BALANCER: &str = "balancer";
/// The kind of the fault that kills the leader while DNS is down. Rule V2 requires progress during it.
pub(crate) const DNS_FAILOVER: &str = "dns-failover";
/// The kind of the other fault during which rule V2 requires progress.
pub(crate) const PERMANENT: &str = "permanent";
/// The start of that fault's detail if the disks of the majority are slow too.
pub(crate) const SLOW_DISKS: &str = "equally slow disks";

/// One line of `nemesis.jsonl`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub(crate) t: u64,
    /// The id that the start and stop events of a fault share.
    pub(crate) id: u64,
    pub(crate) f: FaultEdge,
    /// The kind of fault, such as `kill`, `pause` or `partition`.
    #[serde(rename = "what")]
    pub(crate) kind: String,
    /// The variant of the fault, such as `the leader: +30 s`.
    #[serde(default)]
    pub(crate) detail: String,
    pub(crate) targets: Vec<String>,
    pub(crate) outcome: FaultOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FaultEdge {
    Start,
    Stop,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FaultOutcome {
    Installed,
    /// This host does not support the fault.
    Skipped,
    Indeterminate,
}

/// One line of `nodes/<name>/log.jsonl`: a log entry as that node applied it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AppliedEntry {
    pub(crate) index: u64,
    pub(crate) term: u64,
    /// The cluster time of the entry in RFC 3339 format.
    pub(crate) at: String,
    /// The chained digest after the entry, in hexadecimal. `None` if the node applied the entry before the
    /// export was opened.
    #[serde(default)]
    pub(crate) digest: Option<String>,
    /// The commands in order. Raft's own blank and membership entries have none.
    pub(crate) commands: Vec<AppliedCommand>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AppliedCommand {
    /// The command, such as `{"submit": {...}}`. See docs/reference/log-export.md for the format.
    pub(crate) command: serde_json::Value,
    /// `None` if the node applied the entry before the export was opened.
    #[serde(default)]
    pub(crate) reply: Option<serde_json::Value>,
}

/// `run.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RunInfo {
    pub(crate) workload: String,
    pub(crate) nemeses: Vec<String>,
    pub(crate) seed: u64,
    /// The duration of fault injection, in seconds.
    pub(crate) time_s: u64,
    /// The product's version and commit.
    pub(crate) version: String,
    /// The output of `raftsman config hash` for the nodes' settings.
    pub(crate) config_hash: String,
    /// The output of `raftsman config hash` for the default settings.
    #[serde(default)]
    pub(crate) default_config_hash: String,
    /// The settings that differ from the defaults, apart from addresses and directories.
    #[serde(default)]
    pub(crate) settings: Vec<String>,
    /// The total duration of host stalls, as an idle thread measured them.
    #[serde(default)]
    pub(crate) stalled_ms: u64,
    /// The filesystem of the JobTrackers' disks.
    #[serde(default)]
    pub(crate) filesystem: String,
    /// Wall clock at the start, RFC 3339, and the monotonic clock at the same moment.
    pub(crate) started_at: String,
    pub(crate) started_ns: u64,
    /// The monotonic times at which fault injection started, all faults were healed, and all jobs were
    /// drained.
    pub(crate) faults_from_ns: u64,
    pub(crate) healed_ns: u64,
    pub(crate) drained_ns: u64,
    /// The ids and states of the jobs that were still active long after healing.
    #[serde(default)]
    pub(crate) undrained: Vec<String>,
    /// The names of the JobTrackers.
    pub(crate) nodes: Vec<String>,
    /// The names of the JobTrackers that were temporary members.
    #[serde(default)]
    pub(crate) guests: Vec<String>,
    /// `None` unless the workload is `overload`.
    #[serde(default)]
    pub(crate) flood: Option<Flood>,
    /// The requested languages, each with the names of its TaskTrackers.
    #[serde(default)]
    pub(crate) languages: BTreeMap<Language, Vec<String>>,
    #[serde(default)]
    pub(crate) deploys: Vec<Deploy>,
    /// The command that repeats the test run.
    pub(crate) rerun: String,
}

/// The graceful shutdown of one TaskTracker process by the nemesis `tracker-deploy`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Deploy {
    pub(crate) tracker: String,
    pub(crate) pid: u32,
    pub(crate) drain_timeout_ns: u64,
    /// The time before the first request.
    pub(crate) requested_ns: u64,
    /// When the cluster acknowledged the drain command, if it did.
    pub(crate) drained_ns: Option<u64>,
    /// The time just before SIGTERM, if the process got it.
    pub(crate) signalled_ns: Option<u64>,
    pub(crate) ended_ns: u64,
    /// How the process ended, unless it exited cleanly.
    pub(crate) failure: Option<String>,
}

/// The node groups that overloaded the cluster, and the JobTrackers' resource usage before and after.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Flood {
    pub(crate) groups: Vec<String>,
    /// The start and end of the flood, in monotonic nanoseconds.
    pub(crate) from_ns: u64,
    pub(crate) to_ns: u64,
    pub(crate) before: Vec<Usage>,
    pub(crate) after: Vec<Usage>,
}

impl Flood {
    /// Returns whether a node group takes part in the flood.
    pub(crate) fn includes(&self, group: &str) -> bool {
        self.groups.iter().any(|one| one == group)
    }
}

/// A sample of one JobTracker's resource usage.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Usage {
    pub(crate) node: String,
    /// The resident memory, excluding file-backed pages.
    pub(crate) memory_bytes: u64,
    /// Files and connections.
    pub(crate) open_files: u64,
    /// The median latency of several submits through this node, in microseconds.
    pub(crate) submit_us: u64,
    /// The number of writes that the whole cluster had acknowledged by then.
    pub(crate) changes: u64,
}
