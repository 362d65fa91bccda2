//! The Prometheus metrics of a JobTracker. A test pins their names. Only the leader reports cluster-wide
//! values (queues, node groups), so sums over all nodes are correct.
//!
//! Nearly all values come from state that the node already has, so each scrape fills its own recorder and
//! renders it. Cardinality is bounded: node groups beyond a limit are aggregated as `other`.

mod outboxes;
mod pauses;

use std::collections::BTreeMap;

use metrics::{counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use raftsman_domain::{AlarmRule, Millis, NodeGroup, Timestamp};
use raftsman_raft::Role;
use raftsman_state_machine::schema::stats::Histogram;
use raftsman_state_machine::views::usable_slots::UsableSlots;
use raftsman_state_machine::{LoadSnapshot, Rows, StateMachine};

use super::JobTracker;
use super::alarm::TargetView;
use super::group_status::{NodeGroupStatus, group_statuses};
use super::leader::AdmissionQueue;
use super::node_state::gate_labels::{GateSample, sample_gates, with_bounded_labels};
use super::node_state::group_labels::GroupLabels;

/// The maximum number of node groups that get their own label value.
const GROUPS_MAX: usize = 256;
/// The maximum number of gates that get their own label values.
const GATES_MAX: usize = 256;

/// The description of a metric, from which `docs/reference/metrics.md` is generated.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
    /// The comma-separated label names, or empty if there are none.
    pub labels: &'static str,
    pub meaning: &'static str,
}

const fn g(name: &'static str, labels: &'static str, meaning: &'static str) -> Metric {
    Metric { name, kind: "gauge", labels, meaning }
}

const fn c(name: &'static str, labels: &'static str, meaning: &'static str) -> Metric {
    Metric { name, kind: "counter", labels, meaning }
}

/// All `raftsman_*` metrics of a JobTracker. It also exports the standard `process_*` metrics.
pub const METRICS: &[Metric] = &[
    g("raftsman_build_info", "version", "Always 1. The `version` label holds the Raftsman version."),
    g(
        "raftsman_node_info",
        "peer, name",
        "Always 1. The `peer` label holds this JobTracker's id, as used in the `peer` label of \
         other metrics, and `name` holds its name.",
    ),
    g("raftsman_uptime_seconds", "", "Seconds since this JobTracker started."),
    g("raftsman_runtime_tasks", "", "Number of live tasks in the async runtime."),
    g(
        "raftsman_raft_is_leader",
        "",
        "Whether this JobTracker is the leader and a majority acknowledges it (1 or 0).",
    ),
    g("raftsman_raft_term", "", "The highest Raft term that this JobTracker has seen."),
    g("raftsman_raft_last_log_index", "", "Index of the last entry in this JobTracker's Raft log."),
    g("raftsman_raft_commit_index", "", "Index of the last Raft log entry known to be committed."),
    g("raftsman_raft_applied_index", "", "Index of the last Raft log entry applied on this JobTracker."),
    g(
        "raftsman_raft_snapshot_index",
        "",
        "Index of the last Raft log entry included in the newest snapshot.",
    ),
    g(
        "raftsman_raft_replication_lag",
        "peer",
        "Number of log entries by which a member lags behind the leader. Reported by the leader only.",
    ),
    g(
        "raftsman_clock_skew_seconds",
        "peer",
        "Offset of a voter's clock from the majority's clock, in seconds. Can be negative.",
    ),
    g(
        "raftsman_time_stands_seconds",
        "",
        "Seconds by which cluster time is ahead of the clocks, and therefore how long it stays \
         paused. 0 unless a majority of the clocks was at least 5 seconds ahead.",
    ),
    g(
        "raftsman_alarm_raised",
        "rule",
        "Number of raised alarms per rule. Every JobTracker reports its local alarms, and the \
         leader also reports the cluster-wide ones.",
    ),
    c(
        "raftsman_alarm_notifications_total",
        "target, outcome",
        "Alarm notifications from this JobTracker since it started. `outcome` is `sent` for \
     delivered notifications or `failed` for failed attempts.",
    ),
    g(
        "raftsman_alarm_notifications_queued",
        "target",
        "Notifications that wait for the target, including those that a silence holds back. Every JobTracker \
         counts those about its local alarms, and the leader also those about the cluster-wide ones.",
    ),
    g(
        "raftsman_alarm_notifications_merged",
        "target",
        "Earlier occasions of alarms that the target's waiting notifications report only as a count, because \
         the queue was full.",
    ),
    g("raftsman_client_connections", "", "Number of open connections from clients and TaskTrackers."),
    g("raftsman_peer_connections", "", "Number of open connections from other JobTrackers to this one."),
    c(
        "raftsman_connections_gave_way_total",
        "port",
        "Idle connections evicted to admit new ones at the connection limit. `port` is \
         `client` or `peer`.",
    ),
    g(
        "raftsman_certificate_days",
        "",
        "Days until the earliest expiry of the certificates that this JobTracker serves. \
         Absent without TLS.",
    ),
    g(
        "raftsman_certificate_error",
        "port",
        "Is 1 while the TLS files of a port (`client` or `peer`) cannot be loaded or peers would \
         reject them, otherwise 0. The log has the reason.",
    ),
    g(
        "raftsman_certificate_untrusted",
        "port",
        "Is 1 while the certificate of a port (client, peer) is not issued by a CA that this node trusts. `raftsman_certificate_days` is then 0.",
    ),
    c(
        "raftsman_calls_total",
        "method, over, code",
        "API calls by method, transport (`over` is `grpc` or `http`) and gRPC status code. A \
         stream is counted with the status at its start.",
    ),
    Metric {
        name: "raftsman_call_seconds",
        kind: "histogram",
        labels: "method, over",
        meaning: "Seconds from receiving an API call to the start of its response. Includes the wait \
         time of long polls.",
    },
    c(
        "raftsman_refused_total",
        "reason",
        "Connections and requests rejected at either port. `reason` is `plain_text`, \
         `handshake`, `unauthenticated`, `permission`, `login`, `sso` (a rejected single sign-on) or \
         `sso_unavailable` (one that failed because of the provider, the settings or the cluster).",
    ),
    g(
        "raftsman_disk_damage_found",
        "",
        "Is 1 if this process has found damaged or deleted files, even if they have been repaired \
         since, otherwise 0.",
    ),
    c("raftsman_stderr_lines_dropped_total", "", "Log lines dropped because standard error was not read."),
    c("raftsman_trace_spans_dropped_total", "", "Spans that could not be exported."),
    g(
        "raftsman_disk_files_missing",
        "",
        "Is 1 while a file of this JobTracker's databases is missing from its disk, otherwise 0.",
    ),
    g(
        "raftsman_disk_repair_pending",
        "",
        "Is 1 while this JobTracker is waiting for a repair and does not count towards any \
         quorum, otherwise 0.",
    ),
    g(
        "raftsman_disk_low",
        "",
        "Is 1 if this JobTracker has less free disk space than `limits.disk_free_min_percent`, \
         otherwise 0.",
    ),
    g(
        "raftsman_disk_sync_seconds",
        "",
        "The median duration of the recent syncs of the Raft log or, if that is longer, how long this \
         JobTracker has been waiting for its disk.",
    ),
    g(
        "raftsman_outbox_info",
        "outbox, state, scope",
        "Always 1. `state` is `draining`, `standby` (a follower that could drain), `connecting`, `unreachable` or `claimed` (by another \
         cluster). `scope` is a hash of the outbox's node groups and kinds.",
    ),
    c("raftsman_outbox_submitted_total", "outbox", "Rows that this process has turned into submits."),
    g(
        "raftsman_outbox_lag_seconds",
        "outbox",
        "Age of the first row that is not rejected, or 0. Reported by the leader while it drains the outbox.",
    ),
    g("raftsman_outbox_lag_max_seconds", "outbox", "The lag at which `outbox_lag` is raised."),
    g("raftsman_outbox_rejected_rows", "outbox", "Rejected rows among the first 10,000 of the table."),
    g(
        "raftsman_backup_age_seconds",
        "",
        "Age of this JobTracker's newest scheduled backup or, if it has none, the time since its first \
         attempt. Absent without `backup.dir`.",
    ),
    g(
        "raftsman_backup_age_max_seconds",
        "",
        "The age at which `backup_stale` is raised. Absent without `backup.dir`.",
    ),
    c(
        "raftsman_backups_total",
        "outcome",
        "Scheduled backups since this process started. `outcome` is `success` or `failed`. Absent \
         without `backup.dir`.",
    ),
    g("raftsman_disk_free_bytes", "", "Free bytes on the file system of the data directory."),
    g("raftsman_disk_size_bytes", "", "Total size of the file system of the data directory, in bytes."),
    g("raftsman_login_sessions", "", "Number of unexpired single sign-on sessions. Logins fail at 10,000."),
    g(
        "raftsman_finished_bytes",
        "",
        "The size of the finished runs that counts towards `finished_bytes_max`.",
    ),
    g(
        "raftsman_machine_memory_bytes",
        "",
        "The host's memory in bytes, or the memory limit of the process's container or service \
         if that is lower.",
    ),
    g("raftsman_rocksdb_memtable_bytes", "", "Bytes in the RocksDB memtables of the Raft log and the state."),
    g(
        "raftsman_rocksdb_block_cache_bytes",
        "",
        "Bytes in the RocksDB block caches of the Raft log and the state.",
    ),
    g(
        "raftsman_rocksdb_sst_bytes",
        "",
        "Total size of the RocksDB SST files of the Raft log and the state, in bytes.",
    ),
    g("raftsman_rocksdb_pending_compaction_bytes", "", "Estimated bytes that RocksDB still has to compact."),
    c("raftsman_log_syncs_total", "", "Fsync calls on the Raft log since this process started."),
    c("raftsman_log_appended_bytes_total", "", "Bytes appended to the Raft log since this process started."),
    c(
        "raftsman_state_rows_written_total",
        "",
        "Rows written to the state database since this process started, including deletions.",
    ),
    g(
        "raftsman_lane_bytes",
        "lane",
        "Bytes in each admission queue. `lane` is `drain` (completions), `request` or `log`. \
         Reported by the leader only.",
    ),
    g(
        "raftsman_tasktrackers",
        "state",
        "Number of known TaskTrackers. `state` is `online` or `offline`. Reported by the leader only.",
    ),
    g(
        "raftsman_queue_jobs",
        "node_group, state",
        "Number of runs in each state: `waiting`, `ready` or `executing`. Reported by the leader only.",
    ),
    g(
        "raftsman_queue_oldest_ready_seconds",
        "node_group",
        "Seconds that the oldest of the runs next in line for dispatch has been ready, or 0 if \
         no run is ready. Reported by the leader only.",
    ),
    g(
        "raftsman_usable_slots",
        "node_group",
        "Number of slots that a node group could use now: its executions, and the ready runs that no gate \
         or pause holds back. Reported only by a leader that a majority acknowledges.",
    ),
    g(
        "raftsman_paused_seconds",
        "scope, node_group, by, reason",
        "Seconds since a pause began. `scope` is `group`, `all_groups` or `all_alarms`. Absent without a pause. \
         Reported by the leader only.",
    ),
    g(
        "raftsman_pause_end_timestamp_seconds",
        "scope, node_group",
        "Unix time at which the cluster lifts a pause. Absent if the pause has no end. Reported by the leader only.",
    ),
    g(
        "raftsman_suspended_schedules",
        "node_group",
        "Number of suspended cron and repeat jobs. Absent if there are none. Reported by the leader only.",
    ),
    g(
        "raftsman_workflows_running",
        "",
        "Number of runs that are waiting for their steps, shards or broadcast, including nested \
         workflows. Reported by the leader only.",
    ),
    g(
        "raftsman_gate_permits",
        "node_group, gate",
        "Number of permits of a gate that are in use. Reported by the leader only.",
    ),
    g(
        "raftsman_gate_permits_max",
        "node_group, gate",
        "A gate's total concurrency limit. Absent if it has none. Reported by the leader only.",
    ),
    g(
        "raftsman_gate_ready_runs",
        "node_group, gate",
        "Number of runs of a gate that are due and wait for the gate or for a TaskTracker. Reported by the leader only.",
    ),
    g(
        "raftsman_gate_active_keys",
        "node_group, gate",
        "Number of keys of a gate that have active runs. Reported by the leader only.",
    ),
    g(
        "raftsman_gate_halted_keys",
        "node_group, gate",
        "Number of keys of a gate that a failed run has halted. Reported by the leader only.",
    ),
    g(
        "raftsman_gate_tripped_keys",
        "node_group, gate",
        "Number of keys of a gate whose breaker has tripped. Reported by the leader only.",
    ),
    g(
        "raftsman_gate_next_probe_timestamp_seconds",
        "node_group, gate",
        "Unix time from which the next tripped key of a gate may be probed, or 0 if none is. Reported by the leader only.",
    ),
    g(
        "raftsman_periodic_instants_waiting",
        "",
        "Number of cron and repeat jobs that are waiting for their next planned occurrence. \
         Reported by the leader only.",
    ),
    g(
        "raftsman_job_wait_seconds",
        "node_group, quantile",
        "Seconds from a run's due time to its first dispatch: p50, p90 and p99 over the last \
         completed minute. Reported by the leader only.",
    ),
    g(
        "raftsman_job_run_seconds",
        "node_group, quantile",
        "Duration of executions in seconds: p50, p90 and p99 over the last completed minute. \
         Reported by the leader only.",
    ),
    g(
        "raftsman_cron_lateness_seconds",
        "node_group, quantile",
        "Seconds from a cron run's due time to its first dispatch: p50, p90 and p99 over the \
         last completed minute. Reported by the leader only.",
    ),
    c(
        "raftsman_jobs_submitted_total",
        "node_group",
        "Jobs accepted (`receiveJobNum` in LTS). Reported by the leader only.",
    ),
    c(
        "raftsman_jobs_started_total",
        "node_group",
        "Executions dispatched (`pushJobNum` in LTS). Reported by the leader only.",
    ),
    c(
        "raftsman_executions_total",
        "node_group, action",
        "Finished executions by the result that the runner returned: `success`, `failed`, \
         `later` or `exception`. Reported by the leader only.",
    ),
    c(
        "raftsman_jobs_finished_total",
        "node_group, outcome",
        "Finished runs by final state: `success`, `failed`, `dead`, `cancelled` or `skipped`. \
     Reported by the leader only.",
    ),
    c("raftsman_job_retries_total", "node_group", "Retries scheduled. Reported by the leader only."),
    c(
        "raftsman_job_reclaims_total",
        "node_group",
        "Executions reclaimed from TaskTrackers (`fixExecutingJobNum` in LTS). Reported by the \
     leader only.",
    ),
    c(
        "raftsman_stale_fence_rejected_total",
        "node_group",
        "Results that were ignored because their execution had been superseded (stale fencing \
         token). Reported by the leader only.",
    ),
    c(
        "raftsman_biz_log_lines_dropped_total",
        "node_group",
        "Log lines from job code that are missing from the job log, because they exceeded its \
         limit or were dropped in transit. Reported by the leader only.",
    ),
];

/// Renders the metrics in the Prometheus text format.
pub async fn render(tracker: &JobTracker) -> String {
    let stored = tracker.unless_disk_stalls(StoredMetrics::read(tracker.clone())).await;
    let recorder: PrometheusRecorder = PrometheusBuilder::new().build_recorder();
    metrics::with_local_recorder(&recorder, || {
        describe();
        node(tracker);
        backups(tracker);
        outboxes::record(tracker);
        match stored {
            Some(stored) => stored.record(tracker),
            None => raised_alarms(tracker.raised_local_alarms()),
        }
        if let Some(leader) = tracker.leader() {
            for (name, queue) in [
                ("drain", AdmissionQueue::Completion),
                ("request", AdmissionQueue::Request),
                ("log", AdmissionQueue::Log),
            ] {
                gauge!("raftsman_lane_bytes", "lane" => name).set(leader.admission.used(queue) as f64);
            }
        }
        let process = metrics_process::Collector::default();
        process.describe();
        process.collect();
    });
    recorder.handle().render()
}

fn describe() {
    for metric in METRICS {
        match metric.kind {
            "counter" => describe_counter!(metric.name, metric.meaning),
            // `api::common::call_metrics` renders the histogram itself.
            "histogram" => {}
            _ => describe_gauge!(metric.name, metric.meaning),
        }
    }
}

fn node(tracker: &JobTracker) {
    let raft = tracker.raft().metrics();
    gauge!("raftsman_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    let (id, name) = (raft.id.to_string(), tracker.name().to_owned());
    gauge!("raftsman_node_info", "peer" => id, "name" => name).set(1.0);
    gauge!("raftsman_raft_is_leader")
        .set(f64::from(u8::from(raft.role == Role::Leader && tracker.raft().has_quorum())));
    gauge!("raftsman_raft_term").set(raft.term as f64);
    gauge!("raftsman_raft_last_log_index").set(raft.last_log_index as f64);
    gauge!("raftsman_raft_commit_index").set(raft.committed_index as f64);
    gauge!("raftsman_raft_applied_index").set(raft.applied_index as f64);
    gauge!("raftsman_raft_snapshot_index").set(raft.snapshot_index as f64);
    for (id, matched) in &raft.matched {
        let lag = raft.last_log_index.saturating_sub(*matched);
        gauge!("raftsman_raft_replication_lag", "peer" => id.to_string()).set(lag as f64);
    }
    for skew in tracker.raft().clock_skews() {
        gauge!("raftsman_clock_skew_seconds", "peer" => skew.node.to_string()).set(skew.ms as f64 / 1000.0);
    }
    gauge!("raftsman_disk_damage_found").set(f64::from(u8::from(tracker.found_damage())));
    gauge!("raftsman_disk_files_missing")
        .set(f64::from(u8::from(tracker.disk_monitor().has_missing_files())));
    gauge!("raftsman_disk_repair_pending").set(f64::from(u8::from(tracker.raft().awaits_repair().is_some())));
    gauge!("raftsman_disk_sync_seconds").set(tracker.raft().disk_health().delay().as_secs_f64());
    gauge!("raftsman_disk_low").set(f64::from(u8::from(tracker.is_disk_low())));
    let (clients, peers) = (tracker.client_connections(), tracker.peer_connections());
    gauge!("raftsman_client_connections").set(clients.in_use() as f64);
    gauge!("raftsman_peer_connections").set(peers.in_use() as f64);
    let certificates = tracker.certificates();
    for certificate in &certificates {
        let has_problem = u8::from(certificate.problem.is_some());
        gauge!("raftsman_certificate_error", "port" => certificate.port).set(f64::from(has_problem));
        let is_untrusted = u8::from(certificate.has_unknown_issuer);
        gauge!("raftsman_certificate_untrusted", "port" => certificate.port).set(f64::from(is_untrusted));
    }
    if let Some(days) = certificates.iter().filter_map(|certificate| certificate.days_left).min() {
        gauge!("raftsman_certificate_days").set(f64::from(days));
    }
    for (reason, count) in tracker.rejections().counts() {
        counter!("raftsman_refused_total", "reason" => reason).absolute(count);
    }
    for (port, connections) in [("client", clients), ("peer", peers)] {
        counter!("raftsman_connections_gave_way_total", "port" => port).absolute(connections.evictions());
    }
    counter!("raftsman_stderr_lines_dropped_total").absolute(raftsman_platform::log_queue::dropped());
    counter!("raftsman_trace_spans_dropped_total")
        .absolute(tracker.dropped_spans().load(std::sync::atomic::Ordering::Relaxed));
    gauge!("raftsman_uptime_seconds").set(tracker.uptime().as_secs_f64());
    if let Some(process) = tracker.process() {
        gauge!("raftsman_runtime_tasks").set(process.tasks as f64);
        gauge!("raftsman_machine_memory_bytes").set(process.machine.memory_bytes as f64);
    }
    if let Ok(space) = tracker.disk_space() {
        gauge!("raftsman_disk_free_bytes").set(space.free_bytes as f64);
        gauge!("raftsman_disk_size_bytes").set(space.total_bytes as f64);
    }
    let disk = tracker.disk_usage();
    gauge!("raftsman_rocksdb_memtable_bytes").set(disk.memtable_bytes as f64);
    gauge!("raftsman_rocksdb_block_cache_bytes").set(disk.block_cache_bytes as f64);
    gauge!("raftsman_rocksdb_sst_bytes").set(disk.sst_bytes as f64);
    gauge!("raftsman_rocksdb_pending_compaction_bytes").set(disk.pending_compaction_bytes as f64);
    let written = tracker.write_counters();
    counter!("raftsman_log_syncs_total").absolute(written.log_syncs);
    counter!("raftsman_log_appended_bytes_total").absolute(written.log_bytes);
    counter!("raftsman_state_rows_written_total").absolute(written.state_rows);
}

fn backups(tracker: &JobTracker) {
    let Some(backup) = tracker.backup_age() else { return };
    gauge!("raftsman_backup_age_seconds").set(seconds(backup.age.get()));
    gauge!("raftsman_backup_age_max_seconds").set(seconds(backup.age_max.get()));
    let status = tracker.backups().lock();
    for (outcome, count) in [("success", status.succeeded), ("failed", status.failed)] {
        counter!("raftsman_backups_total", "outcome" => outcome).absolute(count);
    }
}

fn raised_alarms(counts: Vec<(AlarmRule, usize)>) {
    for (rule, raised) in counts {
        gauge!("raftsman_alarm_raised", "rule" => rule.as_str()).set(raised as f64);
    }
}

/// The values that come from the tables. A scrape omits them while the disk hangs.
struct StoredMetrics {
    time_paused_for: Millis,
    login_sessions: usize,
    finished_bytes: u64,
    alarms: Vec<(AlarmRule, usize)>,
    targets: Vec<TargetView>,
    cluster: Option<ClusterMetrics>,
}

impl StoredMetrics {
    async fn read(tracker: JobTracker) -> StoredMetrics {
        let cluster =
            if tracker.leader().is_some() { Some(ClusterMetrics::read(&tracker).await) } else { None };
        raftsman_storage::blocking_in_place(|| StoredMetrics {
            time_paused_for: tracker.time_paused_for().unwrap_or(Millis::ZERO),
            login_sessions: tracker.login_session_count(),
            finished_bytes: tracker.with_state(|machine| machine.tables().history_bytes()),
            alarms: tracker.raised_alarms(),
            targets: tracker.target_views(),
            cluster,
        })
    }

    fn record(self, tracker: &JobTracker) {
        gauge!("raftsman_time_stands_seconds").set(seconds(self.time_paused_for.get()));
        gauge!("raftsman_login_sessions").set(self.login_sessions as f64);
        gauge!("raftsman_finished_bytes").set(self.finished_bytes as f64);
        raised_alarms(self.alarms);
        for target in self.targets {
            for (outcome, count) in [("sent", target.sent), ("failed", target.failed)] {
                let name = target.name.to_string();
                let reported =
                    counter!("raftsman_alarm_notifications_total", "target" => name, "outcome" => outcome);
                reported.absolute(count);
            }
            let name = target.name.to_string();
            gauge!("raftsman_alarm_notifications_queued", "target" => name.clone()).set(target.queued as f64);
            gauge!("raftsman_alarm_notifications_merged", "target" => name).set(target.merged as f64);
        }
        if let Some(cluster) = self.cluster {
            cluster.record(&mut tracker.group_labels().lock());
        }
    }
}

/// The cluster-wide values that the leader reports.
#[derive(Debug, Default)]
struct ClusterMetrics {
    now: Timestamp,
    trackers_online: usize,
    trackers_offline: usize,
    occurrences_waiting: usize,
    workflows_running: usize,
    gates: Vec<GateSample>,
    pauses: pauses::PauseMetrics,
    groups: BTreeMap<NodeGroup, NodeGroupStatus>,
    /// Without a majority the state may be outdated, and an autoscaler must not act on it.
    has_quorum: bool,
}

impl ClusterMetrics {
    async fn read(tracker: &JobTracker) -> ClusterMetrics {
        let read_indexes = |machine: &StateMachine| {
            let indexes = machine.tables().indexes();
            let waiting: usize = indexes.waiting_runs().map(|(_, waiting)| waiting).sum();
            let workflows: usize = indexes.workflows().parents().values().map(|runs| runs.len()).sum();
            (
                (machine.tables().queue_heads(), machine.tables().usable_slots()),
                indexes.waiting().saturating_sub(waiting),
                workflows,
                sample_gates(machine),
                indexes.pauses().suspended_schedules().clone(),
            )
        };
        // A disk failure here also fails the next entry, which stops the node. Until then, a scrape just
        // reports less.
        let (has_quorum, now) = (tracker.raft().has_quorum(), tracker.now());
        let read =
            |rows: &Rows<'_>, ((heads, usable), occurrences_waiting, workflows_running, gates, suspended)| {
                let trackers = rows.trackers(&LoadSnapshot::default()).unwrap_or_default();
                let trackers_online = trackers.iter().filter(|tracker| tracker.row.is_online()).count();
                ClusterMetrics {
                    now: rows.meta().now,
                    trackers_online,
                    trackers_offline: trackers.len() - trackers_online,
                    occurrences_waiting,
                    workflows_running,
                    gates,
                    pauses: pauses::PauseMetrics::read(rows, now, suspended).unwrap_or_default(),
                    groups: group_statuses(rows, heads)
                        .map(|all| with_usable_slots(all, usable))
                        .unwrap_or_default(),
                    has_quorum,
                }
            };
        tracker.read_rows(read_indexes, read).await
    }

    fn record(self, reported: &mut GroupLabels) {
        gauge!("raftsman_tasktrackers", "state" => "online").set(self.trackers_online as f64);
        gauge!("raftsman_tasktrackers", "state" => "offline").set(self.trackers_offline as f64);
        gauge!("raftsman_periodic_instants_waiting").set(self.occurrences_waiting as f64);
        gauge!("raftsman_workflows_running").set(self.workflows_running as f64);
        self.pauses.record();
        with_bounded_labels(self.gates, GATES_MAX).into_iter().for_each(gate);
        let groups = self.groups.into_iter().map(|(name, group)| (name.to_string(), group)).collect();
        for (name, now) in reported.assign(groups, GROUPS_MAX) {
            let oldest = now.depth.ready_since.map_or(0, |since| self.now.since(since).get());
            gauge!("raftsman_queue_oldest_ready_seconds", "node_group" => name.clone()).set(seconds(oldest));
            if self.has_quorum {
                gauge!("raftsman_usable_slots", "node_group" => name.clone()).set(now.usable_slots as f64);
            }
            group(&name, &now);
        }
    }
}

/// Also adds the groups that have TaskTrackers but never had a job, so that they report 0.
fn with_usable_slots(
    mut groups: BTreeMap<NodeGroup, NodeGroupStatus>,
    usable: BTreeMap<NodeGroup, UsableSlots>,
) -> BTreeMap<NodeGroup, NodeGroupStatus> {
    for (name, slots) in usable {
        groups.entry(name).or_default().usable_slots = slots.total();
    }
    groups
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

fn gate(GateSample { node_group, gate, usage, total_concurrency }: GateSample) {
    let values = [
        ("raftsman_gate_permits", Some(usage.permits)),
        ("raftsman_gate_permits_max", total_concurrency.map(u64::from)),
        ("raftsman_gate_ready_runs", Some(usage.ready_runs)),
        ("raftsman_gate_active_keys", Some(usage.active_keys)),
        ("raftsman_gate_halted_keys", Some(usage.halted_keys)),
        ("raftsman_gate_tripped_keys", Some(usage.tripped_keys)),
        (
            "raftsman_gate_next_probe_timestamp_seconds",
            Some(usage.next_probe.map_or(0, |at| at.as_millis() / 1000)),
        ),
    ];
    for (metric, value) in values {
        if let Some(value) = value {
            gauge!(metric, "node_group" => node_group.clone(), "gate" => gate.clone()).set(value as f64);
        }
    }
}

fn group(name: &str, now: &NodeGroupStatus) {
    let (name, counts) = (name.to_owned(), &now.counts);
    let queues =
        [("waiting", now.depth.waiting), ("ready", now.depth.ready), ("executing", now.depth.executing)];
    for (state, runs) in queues {
        gauge!("raftsman_queue_jobs", "node_group" => name.clone(), "state" => state).set(runs as f64);
    }
    record_quantiles("raftsman_job_wait_seconds", &name, &now.last_minute.wait);
    record_quantiles("raftsman_job_run_seconds", &name, &now.last_minute.run);
    record_quantiles("raftsman_cron_lateness_seconds", &name, &now.last_minute.cron_lateness);
    counter!("raftsman_jobs_submitted_total", "node_group" => name.clone()).absolute(counts.submitted);
    counter!("raftsman_jobs_started_total", "node_group" => name.clone()).absolute(counts.dispatched);
    let actions = [
        ("success", counts.exe_success),
        ("failed", counts.exe_failed),
        ("later", counts.exe_later),
        ("exception", counts.exe_exception),
    ];
    for (action, count) in actions {
        counter!("raftsman_executions_total", "node_group" => name.clone(), "action" => action)
            .absolute(count);
    }
    let outcomes = [
        ("success", counts.succeeded),
        ("failed", counts.failed),
        ("dead", counts.dead),
        ("cancelled", counts.cancelled),
        ("skipped", counts.skipped),
    ];
    for (outcome, count) in outcomes {
        let finished =
            counter!("raftsman_jobs_finished_total", "node_group" => name.clone(), "outcome" => outcome);
        finished.absolute(count);
    }
    counter!("raftsman_job_retries_total", "node_group" => name.clone()).absolute(counts.retried);
    counter!("raftsman_job_reclaims_total", "node_group" => name.clone()).absolute(counts.reclaimed);
    counter!("raftsman_stale_fence_rejected_total", "node_group" => name.clone()).absolute(counts.stale);
    counter!("raftsman_biz_log_lines_dropped_total", "node_group" => name).absolute(counts.log_lines_dropped);
}

fn record_quantiles(metric: &'static str, group: &str, durations: &Histogram) {
    for (quantile, percent) in [("0.5", 50), ("0.9", 90), ("0.99", 99)] {
        if let Some(duration) = durations.quantile(percent) {
            gauge!(metric, "node_group" => group.to_owned(), "quantile" => quantile)
                .set(seconds(duration.get()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use raftsman_state_machine::views::time_series::{SERIES, SeriesSubject};

    use super::*;

    #[test]
    fn names_follow_the_conventions() {
        for metric in METRICS {
            assert_eq!(metric.kind == "counter", metric.name.ends_with("_total"), "{}", metric.name);
            assert!(!metric.meaning.is_empty() && metric.name.starts_with("raftsman_"), "{}", metric.name);
        }
    }

    /// Run with `UPDATE_EXPECT=1` to regenerate the page.
    #[test]
    fn generated_metrics_page_is_up_to_date() {
        let mut page = String::from(PAGE);
        page += "| name | type | labels | meaning |\n|---|---|---|---|\n";
        for it in METRICS {
            let labels = if it.labels.is_empty() {
                String::new()
            } else {
                format!("`{}`", it.labels.replace(", ", "`, `"))
            };
            writeln!(page, "| `{}` | {} | {labels} | {} |", it.name, it.kind, it.meaning)
                .expect("writing to a String cannot fail");
        }
        page += TASKTRACKER_PAGE;
        for (name, meaning) in raftsman_tasktracker::GAUGES {
            writeln!(page, "| `{name}` | {meaning}. |").expect("writing to a String cannot fail");
        }
        page += SERIES_PAGE;
        for (of, title) in [
            (SeriesSubject::NodeGroup, "Node group series (`--scope group`)"),
            (SeriesSubject::TaskTracker, "TaskTracker series (`--scope tasktracker`)"),
            (SeriesSubject::JobTracker, "JobTracker series (`--scope jobtracker`)"),
        ] {
            write!(page, "\n### {title}\n\n| name | unit | meaning |\n|---|---|---|\n")
                .expect("writing to a String cannot fail");
            for it in SERIES.iter().filter(|it| it.subject == of) {
                writeln!(page, "| `{}` | {} | {} |", it.name, it.unit, it.description)
                    .expect("writing to a String cannot fail");
            }
        }
        expect_test::expect_file!["../../docs/reference/metrics.md"].assert_eq(&page);
    }

    const PAGE: &str = "# Metrics and series

<!-- made from src/jobtracker/metrics.rs: UPDATE_EXPECT=1 cargo test --lib metrics -->

## Prometheus

Each JobTracker serves `GET /metrics` on its client port. Only the leader reports cluster-wide values, so sums over all
nodes are correct. Counters with a `node_group` label count from the creation of the cluster and continue across leader
changes. The standard `process_*` metrics (memory, CPU time, threads, file descriptors) are exported too. While its disk hangs,
a node omits the metrics that it reads from its tables, including the cluster-wide ones.

At most 256 node groups get their own `node_group` value: those that were busiest when the node first reported them. The
remaining groups are aggregated as `other`.

Gates have no series per key; `raftsman gate show` lists the keys. At most 256 gates get their own series: first those with
halted keys, and then by name. The remaining gates are aggregated with both labels set to `other`.

";

    const TASKTRACKER_PAGE: &str = "
### TaskTracker metrics

A TaskTracker started with `raftsman tasktracker run --http` serves `GET /metrics` at that address. The values describe
that one process, and all of them are gauges. The standard `process_*` metrics are exported too.

| name | meaning |
|---|---|
";

    const SERIES_PAGE: &str = "
## Series

Raftsman also stores its own time series, with one row per minute for each active node group, each TaskTracker and each
JobTracker. Read them with `raftsman monitor series` or `MonitorService.QuerySeries`.

The rows are replicated like jobs, so they survive leader changes, and a node group's rows add up to its counters. Durations
are the exception: the leader collects them in memory, so those of the minute in which it fails are lost.

Each TaskTracker ends its minutes at its own offset, up to 10 s after the full minute, and the leader writes these rows together
at 20 s. A TaskTracker that was disconnected reports up to 500 missed minutes when it reconnects, and one that shuts down reports its
unfinished minute.

Workers of every SDK report these rows. `memoryBytes` is the used heap in Java, the runtime's memory in Go, and otherwise the resident
size of the process, without Python's child processes. Only Rust and Go report `tasks`. An execution that a worker interrupts and returns,
for a shutdown or a lost lease, has no outcome and is not counted.

No [alarm rule](../operations/alarms.md) reads a worker's rows, so its memory and its FailStore raise no alarm. The rules use the cluster's
own records of results and heartbeats, which are the same for every SDK.

Rows are retained for 3 days, up to one million rows. To change that, run for example
`raftsman cluster limits --set stats_retention=7d --set stats_rows_max=2000000`.

A query step of several minutes returns the sum of their counts and the maximum of their gauges. Its percentiles cover all
durations in the step and are rounded up by at most 12.5%.
";
}
