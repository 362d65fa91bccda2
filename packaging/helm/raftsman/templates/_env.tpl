{{- /*
The `env` of a container. Takes the chart's variables as YAML and the user's as a list.

The last definition of a name wins. It keeps its position, because it may refer to the variables before it. POD_NAME always comes
first, because the chart's variables refer to it.
*/ -}}
{{- define "raftsman.env" -}}
{{- $merged := list }}
{{- range $variable := concat (index . 0 | fromYamlArray) (index . 1 | default list) }}
{{- $others := list }}
{{- range $merged }}{{ if ne .name $variable.name }}{{ $others = append $others . }}{{ end }}{{ end }}
{{- $merged = eq $variable.name "POD_NAME" | ternary (prepend $others $variable) (append $others $variable) }}
{{- end }}
{{- toYaml $merged }}
{{- end }}

{{- define "raftsman.jobtrackerEnv" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: RAFTSMAN_NODE__NAME
  value: $(POD_NAME)
- name: RAFTSMAN_NODE__ADVERTISE
  value: $(POD_NAME).{{ include "raftsman.peers" . }}.{{ .Release.Namespace }}.svc:5871
- name: RAFTSMAN_NODE__ADVERTISE_CLIENT
  value: $(POD_NAME).{{ include "raftsman.peers" . }}.{{ .Release.Namespace }}.svc:5870
- name: RAFTSMAN_NODE__JOIN
  value: {{ include "raftsman.addresses" (list . 5871) }}
- name: RAFTSMAN_LISTEN__CLIENT
  value: 0.0.0.0:5870
- name: RAFTSMAN_LISTEN__PEER
  value: 0.0.0.0:5871
{{- if .Values.tls.secretName }}
- {name: RAFTSMAN_TLS__CLIENT_MODE, value: require}
- {name: RAFTSMAN_TLS__PEER_MODE, value: require}
- {name: RAFTSMAN_TLS__CA_FILE, value: {{ include "raftsman.tls" . }}/ca.crt}
- {name: RAFTSMAN_TLS__CERT_FILE, value: {{ include "raftsman.tls" . }}/tls.crt}
- {name: RAFTSMAN_TLS__KEY_FILE, value: {{ include "raftsman.tls" . }}/tls.key}
- {name: RAFTSMAN_AUTH__MODE, value: token}
# Commands run with `kubectl exec` contact this node by the name in its certificate and use its admin secret.
- {name: RAFTSMAN_ADDR, value: "$(POD_NAME).{{ include "raftsman.peers" . }}.{{ .Release.Namespace }}.svc:5870"}
- {name: RAFTSMAN_CA_FILE, value: {{ include "raftsman.tls" . }}/ca.crt}
- {name: RAFTSMAN_TOKEN_FILE, value: /var/lib/raftsman/admin-token}
{{- else }}
- {name: RAFTSMAN_LISTEN__INSECURE, value: "true"}
{{- end }}
- name: RAFTSMAN_TELEMETRY__LOG_FORMAT
  value: json
{{- range $key, $value := .Values.settings }}
- name: RAFTSMAN_{{ $key | replace "." "__" | upper }}
  {{- /* Numbers from a values file are floats, and toString would render 1000000 as 1e+06. */}}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}

{{- /* Takes the chart's context and an entry of taskTrackers. */ -}}
{{- define "raftsman.tasktrackerEnv" -}}
{{- $root := index . 0 }}{{ $tracker := index . 1 -}}
- name: RAFTSMAN_ADDR
  value: {{ include "raftsman.addresses" (list $root 5870) }}
{{- if $root.Values.tls.secretName }}
- {name: RAFTSMAN_CA_FILE, value: {{ include "raftsman.tls" $root }}/ca.crt}
- name: RAFTSMAN_TOKEN
  valueFrom:
    secretKeyRef: {name: {{ required "with TLS enabled, each entry of taskTrackers must set tokenSecretName" $tracker.tokenSecretName | quote }}, key: token}
{{- end }}
{{- end }}
