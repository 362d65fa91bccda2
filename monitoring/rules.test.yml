# Checks that each alert fires at the right time and not earlier: promtool test rules rules.test.yml. The tests query ALERTS, so that they
# do not have to repeat the annotations.
rule_files: [rules.yml]
evaluation_interval: 15s

tests:
  - name: a JobTracker that is down is missed, and another target is not
    interval: 15s
    input_series:
      - {series: 'raftsman_build_info{job="r",instance="n1",version="1"}', values: "1x8 stale"}
      - {series: 'up{job="r",instance="n1"}', values: "1x8 0x20"}
      - {series: 'raftsman_build_info{job="r",instance="n2",version="1"}', values: "1x40"}
      - {series: 'up{job="r",instance="n2"}', values: "1x40"}
      - {series: 'up{job="other",instance="x"}', values: "0x40"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 2m45s, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanDown",alertstate="firing",severity="warning",job="r",instance="n1"}', value: 1}

  - name: a total outage is critical, also if the pods have new addresses or are gone
    interval: 15s
    input_series:
      - {series: 'raftsman_build_info{job="r",instance="old",version="1"}', values: "1x8 stale"}
      - {series: 'up{job="r",instance="old"}', values: "1x8 stale"}
      - {series: 'up{job="r",instance="new"}', values: "_x10 0x80"}
      - {series: 'raftsman_build_info{job="gone",instance="old",version="1"}', values: "1x8 stale"}
      - {series: 'raftsman_build_info{job="moved",instance="old",version="1"}', values: "1x8 stale"}
      - {series: 'raftsman_build_info{job="moved",instance="new",version="1"}', values: "_x10 1x80"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 2m45s, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanClusterDown",alertstate="firing",severity="critical",job="r"}', value: 1}
          - {labels: 'ALERTS{alertname="RaftsmanClusterDown",alertstate="firing",severity="critical",job="gone"}', value: 1}

  - name: a cluster without a leader
    interval: 15s
    input_series:
      # Leadership moves within one scrape interval. Later there is no leader.
      - {series: 'raftsman_raft_is_leader{job="r",instance="n1"}', values: "1x4 0x20"}
      - {series: 'raftsman_raft_is_leader{job="r",instance="n2"}', values: "0x5 1x6 0x10"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 3m15s, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanNoLeader",alertstate="firing",severity="critical",job="r"}', value: 1}

  - name: a leader that changes again and again
    interval: 1m
    input_series:
      - {series: 'raftsman_raft_term{job="calm",instance="n1"}', values: "3x10 4x20"}
      - {series: 'raftsman_raft_term{job="r",instance="n1"}', values: "3x10 4 5 6 7 8x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanLeaderChanges",alertstate="firing",severity="warning",job="r"}', value: 1}

  - name: what the JobTrackers found themselves, by how bad it is
    interval: 15s
    input_series:
      - {series: 'raftsman_alarm_raised{job="r",instance="n1",rule="no_tasktracker"}', values: "0x4 2x10"}
      - {series: 'raftsman_alarm_raised{job="r",instance="n1",rule="dead_run"}', values: "0x4 1x10"}
      - {series: 'raftsman_alarm_raised{job="r",instance="n1",rule="memory"}', values: "0x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 1m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m30s
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanAlarmCritical",alertstate="firing",severity="critical",job="r",rule="no_tasktracker"}', value: 1}
          - {labels: 'ALERTS{alertname="RaftsmanAlarm",alertstate="firing",severity="warning",job="r",rule="dead_run"}', value: 1}

  - name: a target of alarms that hears nothing, and one that heard it at the second try
    interval: 1m
    input_series:
      - {series: 'raftsman_alarm_notifications_total{job="r",instance="n1",target="mail",outcome="failed"}', values: "0x5 1+1x20"}
      - {series: 'raftsman_alarm_notifications_total{job="r",instance="n1",target="mail",outcome="sent"}', values: "0x30"}
      - {series: 'raftsman_alarm_notifications_total{job="r",instance="n1",target="ops",outcome="failed"}', values: "0x5 1x20"}
      - {series: 'raftsman_alarm_notifications_total{job="r",instance="n1",target="ops",outcome="sent"}', values: "0x6 1x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 14m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanAlarmsUnheard",alertstate="firing",severity="warning",job="r",target="mail"}', value: 1}

  - name: a follower that lags, by its name
    interval: 1m
    input_series:
      - {series: 'raftsman_node_info{job="r",instance="i2",peer="2",name="n2"}', values: "1x20"}
      - {series: 'raftsman_node_info{job="r",instance="i3",peer="3",name="n3"}', values: "1x20"}
      - {series: 'raftsman_raft_replication_lag{job="r",instance="i1",peer="2"}', values: "5x20"}
      - {series: 'raftsman_raft_replication_lag{job="r",instance="i1",peer="3"}', values: "5 50000x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanFollowerLags",alertstate="firing",severity="warning",job="r",instance="i1",peer="3",name="n3"}', value: 1}

  - name: a node that does not apply what is committed
    interval: 1m
    input_series:
      - {series: 'raftsman_raft_commit_index{job="r",instance="n1"}', values: "0+20000x20"}
      - {series: 'raftsman_raft_applied_index{job="r",instance="n1"}', values: "0+20000x5 100000x20"}
      - {series: 'raftsman_raft_commit_index{job="r",instance="n2"}', values: "0+20000x20"}
      - {series: 'raftsman_raft_applied_index{job="r",instance="n2"}', values: "0+20000x20"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanApplyLags",alertstate="firing",severity="warning",job="r",instance="n1"}', value: 1}

  - name: an upgrade that was left half done
    interval: 5m
    input_series:
      - {series: 'raftsman_build_info{job="r",instance="n1",version="1"}', values: "1x30"}
      - {series: 'raftsman_build_info{job="r",instance="n2",version="1"}', values: "1x3 stale"}
      - {series: 'raftsman_build_info{job="r",instance="n2",version="2"}', values: "_x4 1x30"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 1h, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanVersionsDiffer",alertstate="firing",severity="warning",job="r"}', value: 1}

  - name: a disk that will be full, one that fills slowly and one that was just used once
    interval: 5m
    input_series:
      - {series: 'raftsman_disk_size_bytes{job="r",instance="n1"}', values: "1000x60"}
      - {series: 'raftsman_disk_free_bytes{job="r",instance="n1"}', values: "500-5x60"}
      - {series: 'raftsman_disk_size_bytes{job="r",instance="n2"}', values: "1000x60"}
      - {series: 'raftsman_disk_free_bytes{job="r",instance="n2"}', values: "399-1x60"}
      - {series: 'raftsman_disk_size_bytes{job="r",instance="n3"}', values: "1000x60"}
      - {series: 'raftsman_disk_free_bytes{job="r",instance="n3"}', values: "900x30 500x30"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 1h50m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 3h
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanDiskFills",alertstate="firing",severity="warning",job="r",instance="n1"}', value: 1}

  - name: a certificate that ends soon, and one that was renewed in time
    interval: 15s
    input_series:
      - {series: 'raftsman_certificate_days{job="r",instance="n1"}', values: "15 15 14 14 13 13"}
      - {series: 'raftsman_certificate_days{job="r",instance="n2"}', values: "15 15 14 14 365 365"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 45s, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 1m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanCertificateEnds",alertstate="firing",severity="warning",job="r",instance="n1"}', value: 1}

  - name: calls that fail without a mistake of the callers
    interval: 1m
    input_series:
      - {series: 'raftsman_calls_total{job="r",instance="n1",method="JobService/Cancel",over="grpc",code="OK"}', values: "0+60x30"}
      - {series: 'raftsman_calls_total{job="r",instance="n1",method="JobService/Cancel",over="grpc",code="UNAVAILABLE"}', values: "0x5 0+60x30"}
      - {series: 'raftsman_calls_total{job="r",instance="n1",method="JobService/GetJob",over="http",code="OK"}', values: "0+60x30"}
      - {series: 'raftsman_calls_total{job="r",instance="n1",method="JobService/GetJob",over="http",code="NOT_FOUND"}', values: "0+60x30"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanCallsFail",alertstate="firing",severity="warning",job="r",method="JobService/Cancel"}', value: 1}

  - name: submits that are refused
    interval: 1m
    input_series:
      - {series: 'raftsman_calls_total{job="r",instance="n1",method="JobService/Submit",over="grpc",code="RESOURCE_EXHAUSTED"}', values: "0x5 0+60x30"}
      - {series: 'raftsman_calls_total{job="calm",instance="n1",method="JobService/Submit",over="grpc",code="OK"}', values: "0+60x30"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanSubmitsRefused",alertstate="firing",severity="warning",job="r"}', value: 1}

  - name: submits that are slow, while another call waits as it should
    interval: 1m
    input_series:
      - {series: 'raftsman_call_seconds_bucket{job="r",instance="n1",method="JobService/Submit",over="grpc",le="1"}', values: "0+60x5 300x30"}
      - {series: 'raftsman_call_seconds_bucket{job="r",instance="n1",method="JobService/Submit",over="grpc",le="5"}', values: "0+60x40"}
      - {series: 'raftsman_call_seconds_bucket{job="r",instance="n1",method="JobService/Submit",over="grpc",le="+Inf"}', values: "0+60x40"}
      - {series: 'raftsman_call_seconds_bucket{job="r",instance="n1",method="JobService/WaitJob",over="grpc",le="1"}', values: "0x40"}
      - {series: 'raftsman_call_seconds_bucket{job="r",instance="n1",method="JobService/WaitJob",over="grpc",le="+Inf"}', values: "0+60x40"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanSubmitsSlow",alertstate="firing",severity="warning",job="r",method="JobService/Submit"}', value: 1}

  - name: a key stays halted across a leader change
    interval: 1m
    input_series:
      - {series: 'raftsman_gate_halted_keys{job="r",instance="n1",node_group="g",gate="orders"}', values: "0 1 1 stale"}
      - {series: 'raftsman_gate_halted_keys{job="r",instance="n2",node_group="g",gate="orders"}', values: "_ _ _ 1x10"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanGateHalted",alertstate="firing",severity="warning",job="r",node_group="g",gate="orders"}', value: 1}

  - name: a disk that stays slow and an old backup are reported, and one slow sync is not
    interval: 15s
    input_series:
      - {series: 'raftsman_disk_sync_seconds{job="r",instance="n1"}', values: "0x7 15+15x20"}
      - {series: 'raftsman_disk_sync_seconds{job="r",instance="n2"}', values: "0x4 3 0x20"}
      - {series: 'raftsman_backup_age_seconds{job="r",instance="n2"}', values: "0+15x30"}
      - {series: 'raftsman_backup_age_max_seconds{job="r",instance="n2"}', values: "120x30"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 2m45s, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 4m
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanDiskSlow",alertstate="firing",severity="warning",job="r",instance="n1"}', value: 1}
          - {labels: 'ALERTS{alertname="RaftsmanBackupStale",alertstate="firing",severity="warning",job="r",instance="n2"}', value: 1}

  - name: a TaskTracker that no leader hears
    interval: 15s
    input_series:
      - {series: 'raftsman_tasktracker_attached{job="t",instance="w1"}', values: "1x4 0x2 1x4 0x20"}
      - {series: 'raftsman_tasktracker_attached{job="t",instance="w2"}', values: "1x40"}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 4m30s, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m30s
        exp_samples:
          - {labels: 'ALERTS{alertname="RaftsmanTaskTrackerDetached",alertstate="firing",severity="warning",job="t",instance="w1"}', value: 1}

  - name: a counter of the cluster goes on with the next leader
    interval: 15s
    input_series:
      - {series: 'raftsman_jobs_finished_total{job="r",instance="n1",node_group="g",outcome="success"}', values: "0+15x20 stale"}
      - {series: 'raftsman_jobs_finished_total{job="r",instance="n2",node_group="g",outcome="success"}', values: "_x21 315+15x40"}
    promql_expr_test:
      - expr: cluster:raftsman_jobs_finished:rate5m
        eval_time: 8m
        exp_samples:
          - {labels: 'cluster:raftsman_jobs_finished:rate5m{job="r",node_group="g",outcome="success"}', value: 1}
