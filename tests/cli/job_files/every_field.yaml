# Jobs that together use every field that `apply` stores.
set: everything
defaults:
  node_group: reports
  kind: sh
jobs:
  - task_id: nightly
    content_type: application/json
    payload: {id: 12345678901234567890123, answer: no}
    params: {at: "08:30", size: 1e3, code: 007, empty: ""}
    priority: 0
    cron: {expression: "0 2 1 1 *", time_zone: Europe/Berlin, dst: SKIP_FIRST}
    retry:
      retries_max: 3
      exponential: {initial: 1500ms, max: 2h, jitter_percent: 20}
    run_timeout: 90s
    start_deadline: 10m
    rely_on_previous_cycle: false
    misfire: {catch_up: 5}
    misfire_after: 2m
    need_feedback: true
    submit_node_group: shop
    secret_params:
      PASSWORD: {env: REPORTS_PASSWORD}
    description: "Builds the report: it's #1."
    owner: data-team
    tags: [yearly, finance]
    notify:
      on_failure: false
      failures_in_a_row: 3
      on_recovery: false
      running_longer_than: 1m
      no_success_for: 400d
      finish_within: 4h
      report_on: success
    close_failures: on_success
    failure_handler: report.failed
    reclaims_max: 0
  - task_id: hourly
    payload_base64: /wAB
    repeat: {interval: 1h, count: 10, first_time: "2090-01-01T00:00:00.250Z"}
    retry: {retries_max: 1, fixed: 5s}
    misfire: {skip: {}}
  - task_id: once
    payload: |
      echo 1
      echo 2
    trigger_time: "2090-01-01T08:00:00+08:00"
