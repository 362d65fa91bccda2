# All values, with their defaults. docs/operations/containers.md explains the few that matter.

image:
  repository: raftsman
  # Empty is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# JobTrackers. Three survive the loss of one, five of two. To add some later, raise it and run `raftsman cluster add` and `promote`.
replicas: 3

# A Secret with ca.crt, tls.crt and tls.key for the JobTrackers. With it both ports speak TLS, and callers need tokens.
tls:
  secretName: ""
# Without it whoever reaches a port owns the cluster. The chart wants to hear that you know, and networkPolicy below says who reaches them.
insecure: false

# Further settings of `raftsman help configuration`, such as {"scheduler.reclaim_after": "30s"}.
settings: {}
# Environment of the JobTrackers, as in a container's `env`. It overrides `settings` and the chart's own variables.
env: []
# Additional volumes of the JobTrackers, as in a pod's `volumes` and a container's `volumeMounts`.
extraVolumes: []
extraVolumeMounts: []

storage:
  size: 20Gi
  # Empty is the cluster's default. Every acknowledgement waits for its syncs: take a quick one.
  className: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}

# Makes the cluster after the first installation; later runs change nothing. Not with TLS: who makes it then gets its first token.
init:
  enabled: true

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  enabled: true
  # Who may call the client port, as `from` of a NetworkPolicy; the pods of this namespace, unless told.
  clients:
    - podSelector: {}
  # Also admitted to the client port, which serves /metrics, if serviceMonitor.enabled is set.
  monitoring:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
      podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # With TLS: a Secret whose `token` is a viewer's.
  tokenSecretName: ""

# Built-in TaskTrackers: one Deployment for each. With TLS each also has a
# `tokenSecretName`, of a Secret whose `token` is a TaskTracker's. Such as
#   - {name: scripts, nodeGroup: default, replicas: 2, args: ["--runner", "shell", "--script-from-payload", "--kind", "sh"]}
#   - {name: orders, nodeGroup: trade, replicas: 2, args: ["--runner", "http", "--url", "http://orders/jobs"]}
# Optional keys: replicas (default: 1), image, resources, env, extraVolumes and extraVolumeMounts.
taskTrackers: []

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
