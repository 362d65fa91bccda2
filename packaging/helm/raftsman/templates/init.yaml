{{- if and .Values.init.enabled (not .Values.tls.secretName) }}
{{- $pod := include "raftsman.initPod" . }}
# Initializes the cluster, and does nothing if it is already initialized. This is not a Helm hook, because `helm install --wait` would wait
# for JobTrackers that become ready only after this Job. Jobs are immutable, so the name follows the revision and the pod.
# The revision alone is not enough, because it is always 1 under `helm template`.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "raftsman.name" . | trunc 49 | trimSuffix "." }}-init-{{ print .Release.Revision $pod | sha256sum | trunc 8 }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
    app.kubernetes.io/component: init
spec:
  backoffLimit: 20
  template: {{ $pod | nindent 4 }}
{{- end }}

{{- define "raftsman.initPod" -}}
metadata:
  labels: {{ include "raftsman.labels" . | nindent 4 }}
    app.kubernetes.io/component: init
spec:
  automountServiceAccountToken: false
  {{- include "raftsman.pod" . | nindent 2 }}
  restartPolicy: OnFailure
  containers:
    - name: init
      image: {{ include "raftsman.image" . }}
      {{- include "raftsman.container" . | nindent 6 }}
      args: [cluster, init, --addr, {{ include "raftsman.addresses" (list . 5870) | quote }}, --request-timeout, 60s]
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 256Mi}
{{- end }}
