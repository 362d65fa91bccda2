# Prometheus recording and alerting rules. docs/operations/monitoring.md has a runbook for each alert.
#
# The `job` label is the scrape job, which identifies one cluster. Only the leader exports the cluster's counters, and the next leader
# continues them. They are therefore merged across nodes before a rate is taken: per-node rates would miss or double-count events during
# a leader change.
groups:
  - name: raftsman-cluster
    rules:
      - record: cluster:raftsman_jobs_submitted_total:max
        expr: max by (job, node_group) (raftsman_jobs_submitted_total)
      - record: cluster:raftsman_jobs_started_total:max
        expr: max by (job, node_group) (raftsman_jobs_started_total)
      - record: cluster:raftsman_jobs_finished_total:max
        expr: max by (job, node_group, outcome) (raftsman_jobs_finished_total)
      - record: cluster:raftsman_job_reclaims_total:max
        expr: max by (job, node_group) (raftsman_job_reclaims_total)
      - record: cluster:raftsman_jobs_finished:rate5m
        expr: rate(cluster:raftsman_jobs_finished_total:max[5m])
      - record: cluster:raftsman_calls:rate5m
        expr: sum by (job, method, code) (rate(raftsman_calls_total[5m]))
      - record: cluster:raftsman_call_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (job, method, le) (rate(raftsman_call_seconds_bucket[5m])))

  - name: raftsman-alerts
    rules:
      # Availability
      - alert: RaftsmanDown
        # Matches every target that has identified itself as a JobTracker within the last day.
        expr: up == 0 and on (job, instance) last_over_time(raftsman_build_info[1d])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.instance }} is down"
          description: "Prometheus has been unable to scrape it for one minute. Another failure may leave the cluster without a majority."
          runbook_url: docs/operations/monitoring.md#raftsmandown
      - alert: RaftsmanClusterDown
        # The other alerts need metrics from a running JobTracker. This one ignores `instance`, because pods restart with new addresses.
        expr: count by (job) (last_over_time(raftsman_build_info[1d])) unless on (job) raftsman_build_info
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "All JobTrackers of {{ $labels.job }} are down"
          description: "Prometheus has been unable to scrape any of them for one minute. No jobs run, and no built-in alarms are sent."
          runbook_url: docs/operations/monitoring.md#raftsmanclusterdown
      - alert: RaftsmanNoLeader
        expr: sum by (job) (raftsman_raft_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} has no leader"
          description: "No job can be submitted, started or completed until a majority of the JobTrackers can communicate."
          runbook_url: docs/operations/monitoring.md#raftsmannoleader
      - alert: RaftsmanLeaderChanges
        expr: max by (job) (changes(raftsman_raft_term[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changed {{ $value }} times in 10 minutes"
          description: "Heartbeats are probably delayed by slow disks, CPU contention or network problems."
          runbook_url: docs/operations/monitoring.md#raftsmanleaderchanges

      # Built-in alarms. Their thresholds are in the JobTrackers' configuration.
      - alert: RaftsmanAlarmCritical
        expr: max by (job, rule) (raftsman_alarm_raised{rule=~"no_tasktracker|failure_ratio|jobtracker_down|no_leader|disk_low|open_files"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has the alarm {{ $labels.rule }}"
          description: "A critical built-in alarm is active. `raftsman alarm list --raised` shows its subject and start time."
          runbook_url: docs/operations/monitoring.md#raftsmanalarm-and-raftsmanalarmcritical
      - alert: RaftsmanAlarm
        expr: max by (job, rule) (raftsman_alarm_raised{rule!~"no_tasktracker|failure_ratio|jobtracker_down|no_leader|disk_low|open_files"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has the alarm {{ $labels.rule }}"
          description: "A built-in alarm is active. `raftsman alarm list --raised` shows its subject and start time."
          runbook_url: docs/operations/monitoring.md#raftsmanalarm-and-raftsmanalarmcritical
      - alert: RaftsmanAlarmsUnheard
        expr: sum by (job, target) (increase(raftsman_alarm_notifications_total{outcome="failed"}[15m])) > 0 unless sum by (job, target) (increase(raftsman_alarm_notifications_total{outcome="sent"}[15m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} cannot deliver alarm notifications to {{ $labels.target }}"
          description: "Every attempt in the last 15 minutes failed. `raftsman alarm targets` shows the error."
          runbook_url: docs/operations/monitoring.md#raftsmanalarmsunheard

      # Gates
      - alert: RaftsmanGateHalted
        expr: max by (job, node_group, gate) (raftsman_gate_halted_keys) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Gate {{ $labels.gate }} of node group {{ $labels.node_group }} has {{ $value }} halted keys"
          description: "A halted key starts nothing until its failed run is retried or the key is released."
          runbook_url: docs/operations/monitoring.md#raftsmangatehalted

      # Replication
      - alert: RaftsmanFollowerLags
        expr: raftsman_raft_replication_lag * on (job, peer) group_left (name) raftsman_node_info > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.name }} is {{ $value }} log entries behind the leader"
          description: "Until it catches up, it cannot fully replace another JobTracker that fails."
          runbook_url: docs/operations/monitoring.md#raftsmanfollowerlags
      - alert: RaftsmanApplyLags
        expr: raftsman_raft_commit_index - raftsman_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.instance }} has {{ $value }} committed but unapplied log entries"
          description: "Its state lags behind the log, which delays its scheduling decisions and reads."
          runbook_url: docs/operations/monitoring.md#raftsmanapplylags
      - alert: RaftsmanVersionsDiffer
        expr: count by (job) (count by (job, version) (raftsman_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The JobTrackers of cluster {{ $labels.job }} run {{ $value }} different releases"
          description: "A rolling upgrade has been incomplete for an hour."
          runbook_url: docs/operations/monitoring.md#raftsmanversionsdiffer

      # Disk
      - alert: RaftsmanDiskFills
        # Predicts when free space falls below 10%, the default threshold for rejecting submits.
        expr: predict_linear(raftsman_disk_free_bytes[3h], 4 * 3600) < 0.1 * raftsman_disk_size_bytes and raftsman_disk_free_bytes < 0.4 * raftsman_disk_size_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.instance }} is predicted to have less than 10% free disk space within 4 hours"
          description: "Submits need a running majority of the JobTrackers, including the leader, with at least 10% free."
          runbook_url: docs/operations/monitoring.md#raftsmandiskfills
      - alert: RaftsmanDiskSlow
        expr: raftsman_disk_sync_seconds >= 0.5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of JobTracker {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer to sync"
          description: "Every write waits for the disks of a majority, so another slow or failed JobTracker may delay all jobs."
          runbook_url: docs/operations/monitoring.md#raftsmandiskslow

      # Backups
      - alert: RaftsmanBackupStale
        expr: raftsman_backup_age_seconds > raftsman_backup_age_max_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.instance }} has written no backup for {{ $value | humanizeDuration }}"
          description: "Its backup directory may be full, read-only or unresponsive."
          runbook_url: docs/operations/monitoring.md#raftsmanbackupstale

      # Certificates
      - alert: RaftsmanCertificateEnds
        expr: raftsman_certificate_days < 14
        labels: {severity: warning}
        annotations:
          summary: "The certificate of JobTracker {{ $labels.instance }} expires in {{ $value }} days"
          description: "Clients and the other JobTrackers will reject it once it has expired."
          runbook_url: docs/operations/monitoring.md#raftsmancertificateends

      # Requests
      - alert: RaftsmanCallsFail
        expr: sum by (job, method) (cluster:raftsman_calls:rate5m{code=~"UNKNOWN|INTERNAL|UNAVAILABLE|DATA_LOSS|DEADLINE_EXCEEDED"}) / sum by (job, method) (cluster:raftsman_calls:rate5m) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.method }} requests are failing"
          description: "These are server errors or timeouts, not invalid requests. Clients retry transient errors until their request timeout expires."
          runbook_url: docs/operations/monitoring.md#raftsmancallsfail
      - alert: RaftsmanSubmitsRefused
        expr: sum by (job) (cluster:raftsman_calls:rate5m{method="JobService/Submit",code="RESOURCE_EXHAUSTED"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.job }} is rejecting submits"
          description: "The cause is backpressure, a rate limit or low disk space."
          runbook_url: docs/operations/monitoring.md#raftsmansubmitsrefused
      - alert: RaftsmanSubmitsSlow
        expr: cluster:raftsman_call_seconds:p99_5m{method="JobService/Submit"} > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of submit latency is {{ $value | humanizeDuration }}"
          description: "Each submit waits for a disk sync on a majority of the JobTrackers, so check disk latency first."
          runbook_url: docs/operations/monitoring.md#raftsmansubmitsslow

      # TaskTrackers that export their own metrics.
      - alert: RaftsmanTaskTrackerDetached
        expr: raftsman_tasktracker_attached == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "TaskTracker {{ $labels.instance }} is not connected to a leader"
          description: "It receives no work. Its running jobs were stopped so that other TaskTrackers can run them."
          runbook_url: docs/operations/monitoring.md#raftsmantasktrackerdetached
