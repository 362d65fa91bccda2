{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "raftsman.name" . }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "raftsman.selector" . | nindent 6 }}
      app.kubernetes.io/component: jobtracker
  policyTypes: [Ingress]
  ingress:
    # Traffic between JobTrackers.
    - from:
        - podSelector:
            matchLabels: {{ include "raftsman.selector" . | nindent 14 }}
              app.kubernetes.io/component: jobtracker
      ports: [{port: client}, {port: peer}]
    # The other pods of this release, and the configured clients.
    - from:
        - podSelector:
            matchLabels: {{ include "raftsman.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.clients }}{{ toYaml . | nindent 8 }}{{ end }}
      ports: [{port: client}]
    {{- if and .Values.serviceMonitor.enabled .Values.networkPolicy.monitoring }}
    # Scrapers of /metrics.
    - from: {{ toYaml .Values.networkPolicy.monitoring | nindent 8 }}
      ports: [{port: client}]
    {{- end }}
{{- end }}
