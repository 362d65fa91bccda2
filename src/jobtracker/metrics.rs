//! What Prometheus sees of a JobTracker. Names are pinned by a test; values of the whole cluster (queues, groups) come
//! from the leader only, so that sums over nodes are right.
//!
//! Nearly all of it is read from what the node knows anyway, so a scrape fills a recorder of its own and prints it. The
//! number of time series is bounded: of many node groups some have names, the others are `other` together.

use std::collections::{BTreeMap, BTreeSet};

use metrics::{counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};

use super::JobTracker;
use super::groups::{GroupNow, groups_now};
use super::leader::Lane;
use crate::domain::{Millis, NodeGroup, Timestamp};
use crate::machine::row::GroupRow;
use crate::machine::stats::Histogram;
use crate::machine::{Busy, Machine, Rows};
use crate::raft::Role;

/// Node groups that are told by name.
const GROUPS_MAX: usize = 256;
/// The name that the groups beyond share.
const OTHER: &str = "other";

/// A metric: `docs/metrics.md` shows what is here.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    pub name: &'static str,
    /// `counter`, `gauge` or `histogram`.
    pub sort: &'static str,
    /// With commas between; empty means none.
    pub labels: &'static str,
    pub meaning: &'static str,
}

const fn g(name: &'static str, labels: &'static str, meaning: &'static str) -> Metric {
    Metric { name, sort: "gauge", labels, meaning }
}

const fn c(name: &'static str, labels: &'static str, meaning: &'static str) -> Metric {
    Metric { name, sort: "counter", labels, meaning }
}

/// All that a JobTracker tells under its own name; beside them are the usual `process_*` ones.
pub const METRICS: &[Metric] = &[
    g("raftsman_build_info", "version", "Always 1; the label tells the version."),
    g(
        "raftsman_node_info",
        "peer, name",
        "Always 1; the labels tell this JobTracker's id, by which others name it in `peer`, and its name.",
    ),
    g("raftsman_uptime_seconds", "", "How long the node runs."),
    g("raftsman_runtime_tasks", "", "Tasks of the runtime that are not over."),
    g("raftsman_raft_is_leader", "", "Whether this node leads."),
    g("raftsman_raft_term", "", "The highest term seen."),
    g("raftsman_raft_last_log_index", "", "The last entry of the log."),
    g("raftsman_raft_commit_index", "", "The last committed entry."),
    g("raftsman_raft_applied_index", "", "The last applied entry."),
    g("raftsman_raft_snapshot_index", "", "The last entry of the newest snapshot."),
    g("raftsman_raft_replication_lag", "peer", "Entries that a member is behind this leader."),
    g("raftsman_clock_skew_seconds", "peer", "How far a voter's clock is from the majority's."),
    g(
        "raftsman_time_stands_seconds",
        "",
        "How far cluster time is ahead of the clocks: it stands still for so long. 0 but for a wrong majority.",
    ),
    g(
        "raftsman_alarm_raised",
        "rule",
        "Alarms that are raised: of the cluster on the leader, of its own on each node.",
    ),
    c("raftsman_alarm_notifications_total", "target, outcome", "What this node told its targets."),
    g("raftsman_client_connections", "", "Connections of clients and TaskTrackers."),
    g("raftsman_peer_connections", "", "Connections of other JobTrackers to this one."),
    c(
        "raftsman_connections_gave_way_total",
        "port",
        "Idle connections that were closed since others came and all places were taken: client, peer.",
    ),
    g(
        "raftsman_certificate_days",
        "",
        "Days until the first of the certificates that this node serves expires, if it uses TLS.",
    ),
    g(
        "raftsman_certificate_error",
        "port",
        "1 while the TLS files of a port (client, peer) cannot be loaded or peers would reject them. The log has the reason.",
    ),
    g(
        "raftsman_certificate_untrusted",
        "port",
        "1 while the certificate of a port (client, peer) is not issued by a CA that this node trusts. `raftsman_certificate_days` is then 0.",
    ),
    c(
        "raftsman_calls_total",
        "method, over, code",
        "Calls of the API, over grpc or http, by gRPC's codes; a stream by how it began.",
    ),
    Metric {
        name: "raftsman_call_seconds",
        sort: "histogram",
        labels: "method, over",
        meaning: "How long it took until the answer began. Some calls wait for news.",
    },
    c(
        "raftsman_refused_total",
        "reason",
        "Who was turned away at a port: plain_text, handshake, unauthenticated, permission, login.",
    ),
    g(
        "raftsman_disk_damage_found",
        "",
        "1 if this process found damaged files when it started, even if they are repaired.",
    ),
    g(
        "raftsman_disk_repair_pending",
        "",
        "1 while this node counts in no quorum because it is waiting for a repair.",
    ),
    g(
        "raftsman_disk_low",
        "",
        "Whether this JobTracker has less free disk space than `limits.disk_free_min_percent`.",
    ),
    g("raftsman_disk_free_bytes", "", "What is free where the data is."),
    g("raftsman_disk_size_bytes", "", "How large that file system is."),
    g(
        "raftsman_machine_memory_bytes",
        "",
        "The machine's memory, or what the process's container or service may take.",
    ),
    g("raftsman_rocksdb_memtable_bytes", "", "RocksDB's memtables, of log and state."),
    g("raftsman_rocksdb_block_cache_bytes", "", "RocksDB's block caches."),
    g("raftsman_rocksdb_sst_bytes", "", "RocksDB's files."),
    g("raftsman_rocksdb_pending_compaction_bytes", "", "What RocksDB has still to compact."),
    c("raftsman_log_syncs_total", "", "Fsyncs of the log since the process started; so the next two."),
    c("raftsman_log_appended_bytes_total", "", "Bytes appended to the log."),
    c("raftsman_state_rows_written_total", "", "Rows written to the state's database, deletions included."),
    g(
        "raftsman_lane_bytes",
        "lane",
        "Bytes of commands that wait for an entry, on the leader; so all below.",
    ),
    g("raftsman_tasktrackers", "state", "TaskTrackers that are known."),
    g("raftsman_queue_jobs", "node_group, state", "Runs by queue: waiting, ready, executing."),
    g(
        "raftsman_queue_oldest_ready_seconds",
        "node_group",
        "For how long the oldest of what is dispatched next has been ready.",
    ),
    g(
        "raftsman_periodic_instants_waiting",
        "",
        "Instants of crons and repeats that are planned next, a job once.",
    ),
    g(
        "raftsman_job_wait_seconds",
        "node_group, quantile",
        "From due to the first dispatch, in the last minute.",
    ),
    g(
        "raftsman_job_run_seconds",
        "node_group, quantile",
        "From begin to end of executions, in the last minute.",
    ),
    g(
        "raftsman_cron_lateness_seconds",
        "node_group, quantile",
        "The wait of cron runs alone, in the last minute.",
    ),
    c("raftsman_jobs_submitted_total", "node_group", "Jobs accepted: LTS's receiveJobNum."),
    c("raftsman_jobs_started_total", "node_group", "Executions dispatched: LTS's pushJobNum."),
    c(
        "raftsman_executions_total",
        "node_group, action",
        "Executions by what their runners said: success, failed, later, exception.",
    ),
    c("raftsman_jobs_finished_total", "node_group, outcome", "Runs by their fate."),
    c("raftsman_job_retries_total", "node_group", "Retries planned."),
    c("raftsman_job_reclaims_total", "node_group", "Executions taken back: LTS's fixExecutingJobNum."),
    c(
        "raftsman_stale_fence_rejected_total",
        "node_group",
        "Results of older executions, which changed nothing.",
    ),
    c(
        "raftsman_biz_log_lines_dropped_total",
        "node_group",
        "Lines of user code that the job log has not: beyond the limit, or dropped on their way.",
    ),
];

/// The metrics as Prometheus text.
pub async fn render(tracker: &JobTracker) -> String {
    let cluster = match tracker.leader() {
        Some(leader) => Some((leader, Cluster::read(tracker).await)),
        None => None,
    };
    let recorder: PrometheusRecorder = PrometheusBuilder::new().build_recorder();
    metrics::with_local_recorder(&recorder, || {
        describe();
        node(tracker);
        if let Some((leader, cluster)) = cluster {
            for (name, lane) in [("drain", Lane::Drain), ("request", Lane::Request), ("log", Lane::Log)] {
                gauge!("raftsman_lane_bytes", "lane" => name).set(leader.door.used(lane) as f64);
            }
            cluster.tell(&mut tracker.groups_told().lock());
        }
        let process = metrics_process::Collector::default();
        process.describe();
        process.collect();
    });
    recorder.handle().render()
}

fn describe() {
    for metric in METRICS {
        match metric.sort {
            "counter" => describe_counter!(metric.name, metric.meaning),
            // `rpc::called` tells it by itself.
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
    gauge!("raftsman_raft_is_leader").set(f64::from(u8::from(raft.role == Role::Leader)));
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
    let stands = tracker.time_stands_for().unwrap_or(Millis::ZERO);
    gauge!("raftsman_time_stands_seconds").set(seconds(stands.get()));
    gauge!("raftsman_disk_damage_found").set(f64::from(u8::from(tracker.found_damage())));
    gauge!("raftsman_disk_repair_pending").set(f64::from(u8::from(tracker.raft().awaits_repair().is_some())));
    gauge!("raftsman_disk_low").set(f64::from(u8::from(tracker.is_disk_low())));
    for (rule, raised) in tracker.raised_alarms() {
        gauge!("raftsman_alarm_raised", "rule" => rule.as_str()).set(raised as f64);
    }
    for target in tracker.alarm_targets() {
        for (outcome, count) in [("sent", target.sent), ("failed", target.failed)] {
            let name = target.name.to_string();
            let told = counter!("raftsman_alarm_notifications_total", "target" => name, "outcome" => outcome);
            told.absolute(count);
        }
    }
    let (clients, peers) = (tracker.client_connections(), tracker.peer_connections());
    gauge!("raftsman_client_connections").set(clients.taken() as f64);
    gauge!("raftsman_peer_connections").set(peers.taken() as f64);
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
    for (reason, count) in tracker.refusals().counts() {
        counter!("raftsman_refused_total", "reason" => reason).absolute(count);
    }
    for (port, connections) in [("client", clients), ("peer", peers)] {
        counter!("raftsman_connections_gave_way_total", "port" => port).absolute(connections.gave_way());
    }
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
    let written = tracker.written();
    counter!("raftsman_log_syncs_total").absolute(written.log_syncs);
    counter!("raftsman_log_appended_bytes_total").absolute(written.log_bytes);
    counter!("raftsman_state_rows_written_total").absolute(written.state_rows);
}

/// What the leader tells of the whole cluster.
#[derive(Debug, Default)]
struct Cluster {
    now: Timestamp,
    trackers_online: usize,
    trackers_offline: usize,
    instants_waiting: usize,
    groups: BTreeMap<NodeGroup, GroupNow>,
}

impl Cluster {
    async fn read(tracker: &JobTracker) -> Cluster {
        let note = |machine: &Machine| {
            let indexes = machine.tables().indexes();
            let waiting: usize = indexes.waiting_runs().map(|(_, waiting)| waiting).sum();
            (machine.tables().heads(), indexes.waiting().saturating_sub(waiting))
        };
        // A disk that fails here fails the next entry too, and that ends the node; a scrape just shows less.
        let read = |rows: &Rows<'_>, (heads, instants_waiting)| {
            let trackers = rows.trackers(&Busy::default()).unwrap_or_default();
            let trackers_online = trackers.iter().filter(|tracker| tracker.row.is_online()).count();
            Cluster {
                now: rows.meta().now,
                trackers_online,
                trackers_offline: trackers.len() - trackers_online,
                instants_waiting,
                groups: groups_now(rows, heads).unwrap_or_default(),
            }
        };
        tracker.read_rows(note, read).await
    }

    fn tell(self, told: &mut GroupsTold) {
        gauge!("raftsman_tasktrackers", "state" => "online").set(self.trackers_online as f64);
        gauge!("raftsman_tasktrackers", "state" => "offline").set(self.trackers_offline as f64);
        gauge!("raftsman_periodic_instants_waiting").set(self.instants_waiting as f64);
        let groups = self.groups.into_iter().map(|(name, group)| (name.to_string(), group)).collect();
        for (name, now) in told.tell(groups, GROUPS_MAX) {
            let oldest = now.depth.ready_since.map_or(0, |since| self.now.since(since).get());
            gauge!("raftsman_queue_oldest_ready_seconds", "node_group" => name.clone()).set(seconds(oldest));
            group(&name, &now);
        }
    }
}

/// Which node groups this node tells by name, and what it told of the others: a counter that fell would look like one that
/// began anew. So a group keeps its name as long as it exists, and what others counted stays when they are gone.
#[derive(Debug, Default)]
pub struct GroupsTold {
    names: BTreeSet<String>,
    /// What the others add up to, as it was last and as it was told.
    others: GroupRow,
    told: GroupRow,
}

impl GroupsTold {
    /// The groups with names, those that dispatched most first, and the others as one.
    fn tell(&mut self, groups: BTreeMap<String, GroupNow>, most: usize) -> BTreeMap<String, GroupNow> {
        self.names.retain(|name| groups.contains_key(name));
        let mut nameless: Vec<_> = groups.iter().filter(|(name, _)| !self.names.contains(*name)).collect();
        nameless
            .sort_by_key(|(_, group)| std::cmp::Reverse(group.counts.dispatched.max(group.counts.submitted)));
        let free = most.saturating_sub(self.names.len());
        let fresh: Vec<String> = nameless.into_iter().take(free).map(|(name, _)| name.clone()).collect();
        self.names.extend(fresh);
        let (mut told, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            groups.into_iter().partition(|(name, _)| self.names.contains(name));
        let mut other = GroupNow::default();
        others.values().for_each(|group| add(&mut other, group));
        self.told = self.told.plus(&other.counts.since(&self.others));
        self.others = std::mem::replace(&mut other.counts, self.told);
        if !others.is_empty() || self.told != GroupRow::default() {
            told.insert(OTHER.to_owned(), other);
        }
        told
    }
}

fn add(sum: &mut GroupNow, group: &GroupNow) {
    sum.counts = sum.counts.plus(&group.counts);
    sum.depth.waiting += group.depth.waiting;
    sum.depth.ready += group.depth.ready;
    sum.depth.executing += group.depth.executing;
    let since = [sum.depth.ready_since, group.depth.ready_since];
    sum.depth.ready_since = since.into_iter().flatten().min();
    sum.last.wait.merge(&group.last.wait);
    sum.last.run.merge(&group.last.run);
    sum.last.cron_lateness.merge(&group.last.cron_lateness);
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

fn group(name: &str, now: &GroupNow) {
    let (name, counts) = (name.to_owned(), &now.counts);
    let queues =
        [("waiting", now.depth.waiting), ("ready", now.depth.ready), ("executing", now.depth.executing)];
    for (state, runs) in queues {
        gauge!("raftsman_queue_jobs", "node_group" => name.clone(), "state" => state).set(runs as f64);
    }
    spans("raftsman_job_wait_seconds", &name, &now.last.wait);
    spans("raftsman_job_run_seconds", &name, &now.last.run);
    spans("raftsman_cron_lateness_seconds", &name, &now.last.cron_lateness);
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

fn spans(metric: &'static str, group: &str, spans: &Histogram) {
    for (quantile, percent) in [("0.5", 50), ("0.9", 90), ("0.99", 99)] {
        if let Some(span) = spans.quantile(percent) {
            gauge!(metric, "node_group" => group.to_owned(), "quantile" => quantile).set(seconds(span.get()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;
    use crate::machine::series::{Of, SERIES};

    fn groups(counts: &[(&str, u64)]) -> BTreeMap<String, GroupNow> {
        let group = |(name, n): &(&str, u64)| {
            let mut group = GroupNow::default();
            (group.counts.submitted, group.counts.dispatched, group.depth.ready) = (*n, *n, 1);
            group.last.wait.add(Millis::new(*n));
            ((*name).to_owned(), group)
        };
        counts.iter().map(group).collect()
    }

    #[test]
    fn many_groups_are_told_as_the_busiest_and_others() {
        let all = [("a", 1), ("b", 9), ("c", 2), ("d", 8), ("e", 7), ("f", 3)];
        let told = GroupsTold::default().tell(groups(&all), 3);
        assert_eq!(told.keys().map(String::as_str).collect::<Vec<_>>(), ["b", "d", "e", OTHER]);
        let other = &told[OTHER];
        assert_eq!((other.counts.dispatched, other.depth.ready, other.last.wait.count()), (6, 3, 3));
        assert_eq!(GroupsTold::default().tell(groups(&all), 6).len(), 6);
    }

    #[test]
    fn no_counter_falls_when_groups_overtake_each_other_or_go() {
        let mut memory = GroupsTold::default();
        let mut other = |all: &[(&str, u64)]| memory.tell(groups(all), 1)[OTHER].counts.dispatched;
        assert_eq!(other(&[("a", 5), ("b", 3), ("c", 1)]), 4);
        assert_eq!(other(&[("a", 5), ("b", 90), ("c", 1)]), 91, "b does not take its count away with it");
        assert_eq!(other(&[("a", 5), ("c", 1)]), 91, "nor does it when it is deleted");
        assert_eq!(other(&[("a", 5), ("c", 3)]), 93);
    }

    #[test]
    fn names_follow_the_conventions() {
        for metric in METRICS {
            assert_eq!(metric.sort == "counter", metric.name.ends_with("_total"), "{}", metric.name);
            assert!(!metric.meaning.is_empty() && metric.name.starts_with("raftsman_"), "{}", metric.name);
        }
    }

    /// `UPDATE_EXPECT=1` makes the page anew.
    #[test]
    fn the_page_of_metrics_is_fresh() {
        let mut page = String::from(PAGE);
        page += "| name | type | labels | meaning |\n|---|---|---|---|\n";
        for it in METRICS {
            let labels = if it.labels.is_empty() {
                String::new()
            } else {
                format!("`{}`", it.labels.replace(", ", "`, `"))
            };
            writeln!(page, "| `{}` | {} | {labels} | {} |", it.name, it.sort, it.meaning).expect("a String");
        }
        page += TASKTRACKER_PAGE;
        for (name, meaning) in crate::tasktracker::GAUGES {
            writeln!(page, "| `{name}` | {meaning}. |").expect("a String");
        }
        page += SERIES_PAGE;
        for (of, title) in [
            (Of::NodeGroup, "Of a node group (`--of group`)"),
            (Of::TaskTracker, "Of a TaskTracker (`--of tasktracker`)"),
            (Of::JobTracker, "Of a JobTracker (`--of jobtracker`)"),
        ] {
            write!(page, "\n### {title}\n\n| name | unit | meaning |\n|---|---|---|\n").expect("a String");
            for it in SERIES.iter().filter(|it| it.of == of) {
                writeln!(page, "| `{}` | {} | {} |", it.name, it.unit, it.meaning).expect("a String");
            }
        }
        expect_test::expect_file!["../../docs/metrics.md"].assert_eq(&page);
    }

    const PAGE: &str = "# Metrics and series

<!-- made from src/jobtracker/metrics.rs: UPDATE_EXPECT=1 cargo test --features server metrics -->

## Prometheus

`GET /metrics` on the client port of each JobTracker. Values of the whole cluster come from the leader only, so that sums
over nodes are right; a counter is since the cluster began and goes on with the next leader. Beside these are the usual
`process_*` metrics (memory, processor time, threads, file descriptors). Of more than 256 node groups those
have names that were the busiest when the node began to tell, the others are `other` together.

";

    const TASKTRACKER_PAGE: &str = "
### Of a TaskTracker

`GET /metrics` at the address of `raftsman tasktracker run --http`, for this one process, beside the usual `process_*` metrics. All
are gauges.

| name | meaning |
|---|---|
";

    const SERIES_PAGE: &str = "
## Series

One row a minute for each node group in which something happened, each TaskTracker and each JobTracker, replicated like
the jobs: `raftsman monitor series`, `MonitorService.QuerySeries`. They outlive every leader: the rows of a group add up to
its counters, whoever led. A TaskTracker's minutes end up to 10 s later than the clock's, each's at its own second; one that
was cut off tells of up to 500 minutes afterwards. Rows are kept for 3 days, at most a million of them; `raftsman cluster
limits --set stats_kept=7d --set stats_rows_max=2000000` changes that. A step of several minutes has the sum of
their counts and the maximum of their gauges. Its quantiles are over all its durations, rounded up by at most an eighth. The
leader gathers durations, so those of the minute in which it dies are lost.
";
}
