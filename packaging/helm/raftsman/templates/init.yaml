{{- if and .Values.init.enabled (not .Values.tls.secretName) }}
# Initializes the cluster, and does nothing if it is already initialized. This is not a Helm hook, because `helm install --wait` would wait
# for JobTrackers that become ready only after this Job. Jobs are immutable, so each revision creates its own.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "raftsman.name" . }}-init-{{ .Release.Revision }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
    app.kubernetes.io/component: init
spec:
  backoffLimit: 20
  template:
    metadata:
      labels: {{ include "raftsman.labels" . | nindent 8 }}
        app.kubernetes.io/component: init
    spec:
      {{- include "raftsman.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        - name: init
          image: {{ include "raftsman.image" . }}
          {{- include "raftsman.container" . | nindent 10 }}
          args: [cluster, init, --addr, {{ include "raftsman.addresses" (list . 5870) | quote }}, --request-timeout, 60s]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
{{- end }}
