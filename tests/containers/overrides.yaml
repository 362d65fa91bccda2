# Values that charts often render wrongly. overrides.py checks the result.
insecure: true
settings:
  alarms.backlog_count_max: 1000000
  telemetry.log_format: text
  scheduler.reclaim_after: 30s
  scheduler.drain_timeout: 1.5 min
env:
  - {name: RAFTSMAN_SCHEDULER__RECLAIM_AFTER, value: 40s}
  - {name: ZONE, value: example}
  - {name: RAFTSMAN_NODE__ADVERTISE_CLIENT, value: "$(POD_NAME).example:5870"}
  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
extraVolumes: [{name: hooks, secret: {secretName: hooks}}]
extraVolumeMounts: [{name: hooks, mountPath: /etc/hooks}]
serviceMonitor: {enabled: true}
taskTrackers:
  - name: stopped
    nodeGroup: "night: #2"
    replicas: 0
    args: [--runner, shell, --command, cat, --drain-timeout, 1h30m500ms]
    serviceAccountName: reports
    automountServiceAccountToken: true
    podAnnotations: {example.com/role: reports}
    podLabels: {example.com/identity: "true"}
    env: [{name: RAFTSMAN_ADDR, value: "elsewhere:5870"}]
    extraVolumes: [{name: scripts, configMap: {name: scripts}}]
    extraVolumeMounts: [{name: scripts, mountPath: /scripts}]
  - {name: "2", nodeGroup: default, args: [--runner, shell, --command, cat, --drain-timeout=2m]}
  - {name: plain, nodeGroup: default, tokenSecretName: plain, args: [--runner, shell, --command, cat]}
  - {name: slow, nodeGroup: default, tokenSecretName: slow, args: [--runner, shell, --command, cat], terminationGracePeriodSeconds: 900}
