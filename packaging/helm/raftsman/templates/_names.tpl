{{- /* Names, labels and the settings that all pods share. */ -}}
{{- define "raftsman.name" -}}
{{- if contains "raftsman" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-raftsman{{ end }}
{{- end }}

{{- /* The headless Service that gives each JobTracker its own DNS name. */ -}}
{{- define "raftsman.peers" -}}
{{ include "raftsman.name" . }}-peers
{{- end }}

{{- define "raftsman.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- /* The mount path of the CA certificate and, in a JobTracker, of its own certificate and key. */ -}}
{{- define "raftsman.tls" -}}
/etc/raftsman/tls
{{- end }}

{{- define "raftsman.selector" -}}
app.kubernetes.io/name: raftsman
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "raftsman.labels" -}}
{{ include "raftsman.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- /* The comma-separated `host:port` addresses of all JobTrackers. Takes the chart's context and a port. */ -}}
{{- define "raftsman.addresses" -}}
{{- $root := index . 0 }}{{ $port := index . 1 }}{{ $all := list }}
{{- range $number := until (int $root.Values.replicas) }}
{{- $all = append $all (printf "%s-%d.%s.%s.svc:%d" (include "raftsman.name" $root) $number (include "raftsman.peers" $root) $root.Release.Namespace (int $port)) }}
{{- end }}
{{- join "," $all }}
{{- end }}

{{- /* The environment variables for Services could be mistaken for settings. */ -}}
{{- define "raftsman.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "raftsman.container" -}}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
