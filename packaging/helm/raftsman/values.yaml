# All values, with their defaults. See docs/operations/containers.md for installation steps.

image:
  # A published chart names the published image. With the chart of a clone, build an image, push it, and name it here.
  repository: raftsman
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of JobTrackers. Three tolerate one failure, and five tolerate two. After raising this value, run `raftsman cluster add` and
# `raftsman cluster promote` for each new pod.
replicas: 3

# The name of a Secret with ca.crt, tls.crt and tls.key for the JobTrackers. Setting it enables TLS on both ports, and API tokens.
tls:
  secretName: ""
# Must be true to install without tls.secretName. Any pod that networkPolicy admits then has full control of the cluster.
insecure: false

# Additional JobTracker settings, such as {"scheduler.reclaim_after": "30s"}. `raftsman help configuration` lists them.
settings: {}
# Environment of the JobTrackers, as in a container's `env`. It overrides `settings` and the chart's own variables.
env: []
# Additional volumes of the JobTrackers, as in a pod's `volumes` and a container's `volumeMounts`.
extraVolumes: []
extraVolumeMounts: []

storage:
  size: 20Gi
  # Defaults to the cluster's default storage class. Choose one with low latency, because every write waits for a disk sync.
  className: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}

# Runs a Job that initializes the cluster; it has no effect on an initialized one. Ignored with TLS, where you run `raftsman cluster init`
# yourself to receive the first admin token.
init:
  enabled: true

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  enabled: true
  # The sources that may reach the client port, as in the `from` of a NetworkPolicy. The default is all pods in this namespace.
  clients:
    - podSelector: {}
  # Also admitted to the client port, which serves /metrics, if serviceMonitor.enabled is set.
  monitoring:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
      podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}

# Creates a ServiceMonitor for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # Required with TLS: the name of a Secret whose `token` key contains a viewer token.
  tokenSecretName: ""

# Built-in TaskTrackers. Each entry creates one Deployment. With TLS, each entry also needs `tokenSecretName`, the name of a Secret whose
# `token` key contains a token with the tasktracker role. For example:
#   - {name: scripts, nodeGroup: default, replicas: 2, args: ["--runner", "shell", "--script-from-payload"]}
#   - {name: orders, nodeGroup: trade, replicas: 2, args: ["--runner", "http", "--url", "http://orders/jobs"]}
# Optional keys: replicas (default: 1), image, resources, env, extraVolumes, extraVolumeMounts, podAnnotations, podLabels,
# serviceAccountName, automountServiceAccountToken (default: false) and terminationGracePeriodSeconds (default: --drain-timeout plus 15).
taskTrackers: []

# The grace period of the JobTrackers. Defaults to scheduler.drain_timeout plus 35 seconds.
terminationGracePeriodSeconds: null

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
