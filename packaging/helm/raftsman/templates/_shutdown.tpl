{{- /* The grace periods of the pods, which follow their drain timeouts. */ -}}

{{- /* Converts a drain timeout such as 90s, 1.5 min or 1h30m to seconds, rounded up. A reference to a variable counts as the default of 25 s. */ -}}
{{- define "raftsman.seconds" -}}
{{- $part := "[0-9.]+ *[smhdw][a-z]*" }}
{{- $units := dict "s" 1 "m" 60 "h" 3600 "d" 86400 "w" 604800 }}{{ $seconds := 0 }}
{{- range regexFindAll $part (contains "$(" . | ternary "25s" .) -1 }}
{{- $unit := regexMatch "ms|milli" . | ternary 0.001 (get $units (regexFind "[a-z]" .)) }}
{{- $seconds = addf $seconds (mulf (regexFind "[0-9.]+" .) $unit) }}
{{- end }}
{{- ceil $seconds | int }}
{{- end }}

{{- /* The value of a flag. Takes the arguments, the flag and its default. */ -}}
{{- define "raftsman.flag" -}}
{{- $flag := index . 1 }}{{ $value := index . 2 }}{{ $previous := "" }}
{{- range index . 0 }}
{{- if or (eq $previous $flag) (hasPrefix (print $flag "=") .) }}{{ $value = trimPrefix (print $flag "=") . }}{{ end }}
{{- $previous = . }}
{{- end }}
{{- $value }}
{{- end }}

{{- /* Adds 35 s to transfer leadership and close the databases. */ -}}
{{- define "raftsman.jobtrackerGracePeriod" -}}
{{- if .Values.terminationGracePeriodSeconds }}
{{- int .Values.terminationGracePeriodSeconds }}
{{- else }}
{{- $drain := "25s" }}
{{- range include "raftsman.env" (list (include "raftsman.jobtrackerEnv" .) .Values.env) | fromYamlArray }}
{{- if and (eq .name "RAFTSMAN_SCHEDULER__DRAIN_TIMEOUT") .value }}{{ $drain = toString .value }}{{ end }}
{{- end }}
{{- add (include "raftsman.seconds" $drain) 35 }}
{{- end }}
{{- end }}

{{- /* Takes an entry of taskTrackers. Adds 15 s to stop the remaining jobs and report their results. */ -}}
{{- define "raftsman.tasktrackerGracePeriod" -}}
{{- if .terminationGracePeriodSeconds }}
{{- int .terminationGracePeriodSeconds }}
{{- else }}
{{- add (include "raftsman.flag" (list .args "--drain-timeout" "25s") | include "raftsman.seconds") 15 }}
{{- end }}
{{- end }}
