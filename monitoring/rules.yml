# Rules for Prometheus. docs/operations/monitoring.md has a section for each alert: what it means and what to do.
#
# `job` is the scrape job, so one cluster. What the cluster counts is told by its leader alone and goes on with the next one, so the
# counters are joined before their rates are taken: a rate over nodes would miss or double what happened while the leader changed.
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
      # Is it alive?
      - alert: RaftsmanDown
        # Whatever told of itself as a JobTracker within a day.
        expr: up == 0 and on (job, instance) last_over_time(raftsman_build_info[1d])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.instance }} does not answer"
          description: "Prometheus has had no metrics of it for a minute. The next loss may cost the majority."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmandown
      - alert: RaftsmanNoLeader
        expr: sum by (job) (raftsman_raft_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} has no leader"
          description: "Nothing is submitted, started or finished until a majority of its JobTrackers hear each other."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmannoleader
      - alert: RaftsmanLeaderChanges
        expr: max by (job) (changes(raftsman_raft_term[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changed {{ $value }} times in 10 minutes"
          description: "Slow disks, too few processors or a bad network make JobTrackers miss each other."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmanleaderchanges

      # What the JobTrackers found themselves, by thresholds of their own configuration.
      - alert: RaftsmanAlarmCritical
        expr: max by (job, rule) (raftsman_alarm_raised{rule=~"no_tasktracker|failure_ratio|jobtracker_down|no_leader|disk_low|open_files"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has the alarm {{ $labels.rule }}"
          description: "`raftsman alarm list --raised` says of what, and since when."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmanalarm-and-raftsmanalarmcritical
      - alert: RaftsmanAlarm
        expr: max by (job, rule) (raftsman_alarm_raised{rule!~"no_tasktracker|failure_ratio|jobtracker_down|no_leader|disk_low|open_files"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has the alarm {{ $labels.rule }}"
          description: "`raftsman alarm list --raised` says of what, and since when."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmanalarm-and-raftsmanalarmcritical
      - alert: RaftsmanAlarmsUnheard
        expr: sum by (job, target) (increase(raftsman_alarm_notifications_total{outcome="failed"}[15m])) > 0 unless sum by (job, target) (increase(raftsman_alarm_notifications_total{outcome="sent"}[15m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot tell {{ $labels.target }} of its alarms"
          description: "`raftsman alarm targets` has the error."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmanalarmsunheard

      # Which node lags?
      - alert: RaftsmanFollowerLags
        expr: raftsman_raft_replication_lag * on (job, peer) group_left (name) raftsman_node_info > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.name }} is {{ $value }} entries behind"
          description: "While it is, it is no full replacement for another one that fails."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmanfollowerlags
      - alert: RaftsmanApplyLags
        expr: raftsman_raft_commit_index - raftsman_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "JobTracker {{ $labels.instance }} has {{ $value }} committed entries to apply"
          description: "It decides, or answers reads, by what was true then."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmanapplylags
      - alert: RaftsmanVersionsDiffer
        expr: count by (job) (count by (job, version) (raftsman_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The JobTrackers of {{ $labels.job }} run {{ $value }} releases"
          description: "An upgrade was begun an hour ago and is not over."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmanversionsdiffer

      # Disk
      - alert: RaftsmanDiskFills
        # By then a tenth is free, and submits are refused.
        expr: predict_linear(raftsman_disk_free_bytes[3h], 4 * 3600) < 0.1 * raftsman_disk_size_bytes and raftsman_disk_free_bytes < 0.4 * raftsman_disk_size_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of JobTracker {{ $labels.instance }} will be too full within 4 hours"
          description: "With less than a tenth free, submits are refused."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmandiskfills

      # Certificates
      - alert: RaftsmanCertificateEnds
        expr: raftsman_certificate_days < 14
        labels: {severity: warning}
        annotations:
          summary: "The certificate of JobTracker {{ $labels.instance }} counts for {{ $value }} more days"
          description: "Then clients and the other JobTrackers refuse it."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmancertificateends

      # Calls
      - alert: RaftsmanCallsFail
        expr: sum by (job, method) (cluster:raftsman_calls:rate5m{code=~"UNKNOWN|INTERNAL|UNAVAILABLE|DATA_LOSS|DEADLINE_EXCEEDED"}) / sum by (job, method) (cluster:raftsman_calls:rate5m) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls of {{ $labels.method }} fail"
          description: "Not for a mistake of the callers. They repeat them by themselves as long as they may."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmancallsfail
      - alert: RaftsmanSubmitsRefused
        expr: sum by (job) (cluster:raftsman_calls:rate5m{method="JobService/Submit",code="RESOURCE_EXHAUSTED"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} refuses submits"
          description: "More comes in than can be stored, or the disk is nearly full."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmansubmitsrefused
      - alert: RaftsmanSubmitsSlow
        expr: cluster:raftsman_call_seconds:p99_5m{method="JobService/Submit"} > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred submits takes {{ $value | humanizeDuration }} or more"
          description: "A submit waits for the disks of a majority."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmansubmitsslow

      # TaskTrackers that tell of themselves.
      - alert: RaftsmanTaskTrackerDetached
        expr: raftsman_tasktracker_attached == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "TaskTracker {{ $labels.instance }} has no leader"
          description: "It gets no work, and what it ran was stopped and runs elsewhere."
          runbook_url: https://github.com/raftsman/raftsman/blob/main/docs/operations/monitoring.md#raftsmantasktrackerdetached
