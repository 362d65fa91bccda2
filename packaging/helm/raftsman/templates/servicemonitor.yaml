{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "raftsman.name" . }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{ include "raftsman.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: client
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        serverName: {{ include "raftsman.name" $ }}.{{ $.Release.Namespace }}.svc
        ca: {secret: {name: {{ . }}, key: ca.crt}}
      authorization:
        credentials:
          name: {{ required "with TLS enabled, serviceMonitor.tokenSecretName must be set" $.Values.serviceMonitor.tokenSecretName }}
          key: token
      {{- end }}
{{- end }}
