#!/usr/bin/env python3
"""Generates the Grafana dashboard: `./dashboard.py > dashboard.json`.

The rows are in the order in which an operator investigates a problem. Each panel is a tuple of its title, its unit, its queries with
their legends, and its description. `$job` is the scrape job, which identifies one cluster. Only the leader exports the cluster's counters.
"""

import json

WIDTH = 24
GROUP = 'job="$job",node_group=~"$node_group"'
# Adds the node's name to a series, so that legends do not show scrape addresses.
NAMED = '* on (job, instance) group_left (name) raftsman_node_info{job="$job"}'
# Adds the node's name to a series that identifies the node by its `peer` label.
NAMED_PEER = '* on (peer) group_left (name) raftsman_node_info{job="$job"}'

ROWS = {
    "Availability": [
        ("Leader", "leader", [(f'raftsman_raft_is_leader{{job="$job"}} {NAMED} == 1', "{{name}}")],
         "The current leader. Without one, no job can be submitted, started or completed."),
        ("JobTrackers up", "stat", [('sum(up{job="$job"})', "up"), ('count(up{job="$job"})', "total")],
         "A majority must be up for the cluster to be available."),
        ("TaskTrackers online", "stat", [('sum(raftsman_tasktrackers{job="$job",state="online"})', "online")],
         "TaskTrackers that have a session with the leader."),
        ("Alarms", "alarms", [('sum(max by (rule) (raftsman_alarm_raised{job="$job"}))', "raised")],
         "Active built-in alarms. `raftsman alarm list --raised` shows the details."),
        ("Active alarms by rule", "none", [('max by (rule) (raftsman_alarm_raised{job="$job"}) > 0', "{{rule}}")],
         "The panel is empty when no alarm is active."),
        ("Leadership", "none", [(f'raftsman_raft_is_leader{{job="$job"}} {NAMED}', "{{name}}")],
         "1 for the leader. A leader change pauses dispatch for milliseconds, or for about two seconds if the leader is frozen or unreachable."),
    ],
    "Latency": [
        ("Cron lateness", "s",
         [(f'max by (node_group, quantile) (raftsman_cron_lateness_seconds{{{GROUP},quantile=~"0.5|0.99"}})',
           "{{node_group}} p{{quantile}}")],
         "Time from the scheduled time to the first start: p50 and p99 over the last minute."),
        ("Queue wait time", "s",
         [(f'max by (node_group, quantile) (raftsman_job_wait_seconds{{{GROUP},quantile=~"0.5|0.99"}})',
           "{{node_group}} p{{quantile}}")],
         "Time from when a run is due until it starts: p50 and p99. It rises when there are too few slots."),
        ("Oldest ready run", "s",
         [(f"max by (node_group) (raftsman_queue_oldest_ready_seconds{{{GROUP}}})", "{{node_group}}")],
         "How long the next run to be dispatched has been ready."),
        ("Execution duration", "s",
         [(f'max by (node_group, quantile) (raftsman_job_run_seconds{{{GROUP},quantile=~"0.5|0.99"}})',
           "{{node_group}} p{{quantile}}")],
         "p50 and p99. Longer executions reduce the throughput of the same number of slots."),
    ],
    "Queues": [
        ("Ready runs", "short",
         [(f'max by (node_group) (raftsman_queue_jobs{{{GROUP},state="ready"}})', "{{node_group}}")],
         "Runs that are due and not yet assigned to a TaskTracker."),
        ("Executing runs", "short",
         [(f'max by (node_group) (raftsman_queue_jobs{{{GROUP},state="executing"}})', "{{node_group}}")],
         "Runs that are assigned to a TaskTracker."),
        ("Waiting runs", "short",
         [(f'max by (node_group) (raftsman_queue_jobs{{{GROUP},state="waiting"}})', "{{node_group}}")],
         "Runs that are not yet due or are waiting for a retry."),
        ("Admission queue size", "bytes",
         [('max by (lane) (raftsman_lane_bytes{job="$job"})', "{{lane}}")],
         "Commands that the leader has not yet written to the log. When the request queue is full, submits are rejected with BUSY."),
    ],
    "Gates": [
        ("Permits in use", "short",
         [(f"max by (node_group, gate) (raftsman_gate_permits{{{GROUP}}})", "{{node_group}} {{gate}}"),
          (f"max by (node_group, gate) (raftsman_gate_permits_max{{{GROUP}}})", "{{node_group}} {{gate}} limit")],
         "The permits of all keys of a gate, and its total concurrency limit if it has one."),
        ("Ready runs by gate", "short",
         [(f"max by (node_group, gate) (raftsman_gate_ready_runs{{{GROUP}}})", "{{node_group}} {{gate}}")],
         "Runs that are due and wait for their gate or for a TaskTracker."),
        ("Active keys", "short",
         [(f"max by (node_group, gate) (raftsman_gate_active_keys{{{GROUP}}})", "{{node_group}} {{gate}}")],
         "Keys that have active runs. `raftsman gate show` lists the busiest ones."),
        ("Halted keys", "short",
         [(f"max by (node_group, gate) (raftsman_gate_halted_keys{{{GROUP}}})", "{{node_group}} {{gate}}")],
         "Keys that start nothing until their failed run is retried or the key is released."),
    ],
    "Outcomes and retries": [
        ("Finished runs", "ops",
         [(f"sum by (outcome) (rate(raftsman_jobs_finished_total{{{GROUP}}}[$__rate_interval]))", "{{outcome}}")],
         "Runs that reached a final state, after any retries."),
        ("Failed and dead runs", "ops",
         [(f'sum by (node_group) (rate(raftsman_jobs_finished_total{{{GROUP},outcome=~"failed|dead"}}[$__rate_interval]))',
           "{{node_group}}")],
         "`raftsman job logs -g GROUP --failed` shows the errors."),
        ("Executions by outcome", "ops",
         [(f"sum by (action) (rate(raftsman_executions_total{{{GROUP}}}[$__rate_interval]))", "{{action}}")],
         "The outcomes that runners reported. An exception is subject to the retry policy; a failure is never retried."),
        ("Retries and reclaims", "ops",
         [(f"sum(rate(raftsman_job_retries_total{{{GROUP}}}[$__rate_interval]))", "retries"),
          (f"sum(rate(raftsman_job_reclaims_total{{{GROUP}}}[$__rate_interval]))", "reclaims"),
          (f"sum(rate(raftsman_stale_fence_rejected_total{{{GROUP}}}[$__rate_interval]))", "stale results")],
         "A run is reclaimed for another TaskTracker when its TaskTracker is lost. A stale result comes from a superseded execution."),
    ],
    "Replication": [
        ("Replication lag", "short",
         [(f'raftsman_raft_replication_lag{{job="$job"}} {NAMED_PEER}', "{{name}}")],
         "Log entries by which each node is behind the leader. Nodes that are down are not shown."),
        ("Apply lag", "short",
         [(f'(raftsman_raft_commit_index{{job="$job"}} - raftsman_raft_applied_index) {NAMED}', "{{name}}")],
         "Log entries that are committed but not yet applied."),
        ("Clock skew", "s",
         [(f'raftsman_clock_skew_seconds{{job="$job"}} {NAMED_PEER}', "{{name}}")],
         "The offset from the majority's clock. By default, 0.5 s raises an alarm."),
        ("Log syncs", "ops",
         [(f'rate(raftsman_log_syncs_total{{job="$job"}}[$__rate_interval]) {NAMED}', "{{name}}")],
         "Disk syncs of the Raft log. Every write waits for a sync on a majority."),
    ],
    "Resources": [
        ("Free disk space", "percentunit",
         [(f'raftsman_disk_free_bytes{{job="$job"}} / raftsman_disk_size_bytes {NAMED}', "{{name}}")],
         "By default, submits need a running majority, including the leader, with 10% free."),
        ("Memory", "bytes",
         [(f'process_resident_memory_bytes{{job="$job"}} {NAMED}', "{{name}}"),
          ('min(raftsman_machine_memory_bytes{job="$job"})', "smallest host")],
         "Resident memory of each JobTracker, and the total memory of the smallest host or container."),
        ("CPU usage", "short",
         [(f'rate(process_cpu_seconds_total{{job="$job"}}[$__rate_interval]) {NAMED}', "{{name}}")],
         "In cores: 1 is one fully used core."),
        ("RocksDB size", "bytes",
         [('sum(raftsman_rocksdb_sst_bytes{job="$job"})', "SST files"),
          ('sum(raftsman_rocksdb_memtable_bytes{job="$job"})', "memtables"),
          ('sum(raftsman_rocksdb_pending_compaction_bytes{job="$job"})', "pending compaction")],
         "Totals across all nodes."),
    ],
    "gRPC and HTTP requests": [
        ("Request rate", "reqps",
         [('topk(10, sum by (method) (rate(raftsman_calls_total{job="$job"}[$__rate_interval])))', "{{method}}")],
         "The ten most frequently called methods."),
        ("Rejected and failed requests", "reqps",
         [('sum by (method, code) (rate(raftsman_calls_total{job="$job",code!="OK"}[$__rate_interval]))',
           "{{method}} {{code}}")],
         "`raftsman help errors` explains the reasons behind the codes."),
        ("Request latency (p99)", "s",
         [('histogram_quantile(0.99, sum by (method, le) (rate(raftsman_call_seconds_bucket{job="$job"}[$__rate_interval])))',
           "{{method}}")],
         "The 99th percentile by method. High values are normal for long polls."),
        ("Connections", "short",
         [(f'raftsman_client_connections{{job="$job"}} {NAMED}', "{{name}}")],
         "Open connections from clients and TaskTrackers."),
        ("Days until certificate expiry", "short",
         [(f'raftsman_certificate_days{{job="$job"}} {NAMED}', "{{name}}")],
         "An alert fires below 14 days. The panel is empty without TLS."),
    ],
    "TaskTrackers (scraped directly)": [
        ("Slot utilization", "percentunit",
         [('1 - raftsman_tasktracker_slots_free{job="$tasktrackers"} / raftsman_tasktracker_slots', "{{instance}}")],
         "At 100%, the TaskTracker accepts no more runs."),
        ("Disconnected", "short",
         [('1 - raftsman_tasktracker_attached{job="$tasktrackers"}', "{{instance}}")],
         "1 while the TaskTracker has no session with a leader and receives no work."),
        ("Paused or draining", "short",
         [('raftsman_tasktracker_paused{job="$tasktrackers"}', "{{instance}} paused (host overloaded)"),
          ('raftsman_tasktracker_draining{job="$tasktrackers"}', "{{instance}} draining")],
         "1 while the TaskTracker accepts no new runs."),
        ("Unacknowledged results", "short",
         [('raftsman_tasktracker_results_owed{job="$tasktrackers"}', "{{instance}}")],
         "Results that the TaskTracker resends until a leader acknowledges them."),
    ],
}

SOURCE = {"type": "prometheus", "uid": "${datasource}"}
RED_WITHOUT = [{"color": "red", "value": None}, {"color": "green", "value": 1}]
RED_WITH = [{"color": "green", "value": None}, {"color": "red", "value": 1}]


def variable(name, label, query, several=False):
    """Returns a template variable whose values come from a label query."""
    return {
        "name": name, "label": label, "type": "query", "datasource": SOURCE, "definition": query,
        "query": {"query": query, "refId": name}, "refresh": 2, "sort": 1, "multi": several, "includeAll": several,
        **({"allValue": ".*", "current": {"text": ["All"], "value": ["$__all"]}} if several else {}),
    }


def stat(unit):
    """Returns the display options of a single-value panel."""
    steps = {"leader": RED_WITHOUT, "alarms": RED_WITH}.get(unit, [{"color": "text", "value": None}])
    reduce = {"calcs": ["lastNotNull"], "fields": "", "values": False}
    options = {"reduceOptions": reduce, "graphMode": "none", "textMode": "name" if unit == "leader" else "auto",
               "colorMode": "value", "justifyMode": "auto", "orientation": "auto"}
    return {"type": "stat", "options": options, "fieldConfig": {
        "defaults": {"unit": "none", "thresholds": {"mode": "absolute", "steps": steps}, "noValue": "none"}, "overrides": []}}


def lines(unit):
    """Returns the display options of a time series panel."""
    custom = {"drawStyle": "line", "lineWidth": 1, "fillOpacity": 10, "showPoints": "never", "spanNulls": False,
              "axisSoftMin": 0}
    axis = {"max": 1} if unit == "percentunit" else {}
    return {"type": "timeseries", "options": {
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": True},
        "tooltip": {"mode": "multi", "sort": "desc"},
    }, "fieldConfig": {"defaults": {"unit": unit, **axis, "custom": custom}, "overrides": []}}


def panels():
    """Returns all rows and their panels, laid out from left to right."""
    made, y = [], 0
    for row, inside in ROWS.items():
        made.append({"type": "row", "title": row, "collapsed": False, "panels": [],
                     "gridPos": {"x": 0, "y": y, "w": WIDTH, "h": 1}})
        x, y, height = 0, y + 1, 0
        for title, unit, queries, description in inside:
            small = unit in ("stat", "leader", "alarms")
            width, tall = (WIDTH // 8 if small else WIDTH // 4), 7
            if x + width > WIDTH:
                x, y = 0, y + height
            targets = [{"refId": chr(ord("A") + place), "datasource": SOURCE, "expr": query, "legendFormat": legend}
                       for place, (query, legend) in enumerate(queries)]
            made.append({**(stat(unit) if small else lines(unit)), "title": title, "description": description,
                         "datasource": SOURCE, "targets": targets, "gridPos": {"x": x, "y": y, "w": width, "h": tall}})
            x, height = x + width, tall
        y += height
    return [{"id": number, **panel} for number, panel in enumerate(made, 1)]


def dashboard():
    """Returns the dashboard in Grafana's import format."""
    source = {"name": "datasource", "label": "Prometheus", "type": "datasource", "query": "prometheus", "refresh": 1}
    return {
        "uid": "raftsman", "title": "Raftsman", "tags": ["raftsman"], "schemaVersion": 39, "editable": True,
        "description": "Health and performance of a Raftsman cluster and its TaskTrackers.",
        "refresh": "30s", "time": {"from": "now-3h", "to": "now"}, "timezone": "browser", "graphTooltip": 1,
        "templating": {"list": [
            source,
            variable("job", "Cluster", "label_values(raftsman_build_info, job)"),
            variable("node_group", "Node group", 'label_values(raftsman_queue_jobs{job="$job"}, node_group)', several=True),
            variable("tasktrackers", "TaskTrackers", "label_values(raftsman_tasktracker_slots, job)"),
        ]},
        "panels": panels(),
    }


if __name__ == "__main__":
    print(json.dumps(dashboard(), indent=1))
