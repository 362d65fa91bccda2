{{- range .Values.taskTrackers }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "raftsman.name" $ }}-{{ .name }}
  labels: {{ include "raftsman.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ .name | quote }}
spec:
  replicas: {{ hasKey . "replicas" | ternary .replicas 1 | int }}
  selector:
    matchLabels: {{ include "raftsman.selector" $ | nindent 6 }}
      app.kubernetes.io/component: {{ .name | quote }}
  template:
    metadata:
      labels: {{ include "raftsman.labels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ .name | quote }}
        {{- with .podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .podAnnotations }}
      annotations: {{ toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- with .serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: {{ .automountServiceAccountToken | default false }}
      {{- include "raftsman.pod" $ | nindent 6 }}
      # Longer than the time that running jobs get to finish.
      terminationGracePeriodSeconds: {{ include "raftsman.tasktrackerGracePeriod" . }}
      containers:
        - name: tasktracker
          image: {{ .image | default (include "raftsman.image" $) }}
          {{- include "raftsman.container" $ | nindent 10 }}
          args:
            - tasktracker
            - run
            - {{ print "--node-group=" .nodeGroup | quote }}
            - --log-format=json
            - --data-dir=/var/lib/raftsman
            {{- range .args }}
            - {{ . | quote }}
            {{- end }}
          env: {{ include "raftsman.env" (list (include "raftsman.tasktrackerEnv" (list $ .)) .env) | nindent 12 }}
          {{- with .resources }}
          resources: {{ toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftsman}
            - {name: tmp, mountPath: /tmp}
            {{- if $.Values.tls.secretName }}
            - {name: tls, mountPath: /etc/raftsman/tls, readOnly: true}
            {{- end }}
            {{- with .extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        {{- if $.Values.tls.secretName }}
        # Mount only the CA certificate, so that jobs cannot read the JobTrackers' private key.
        - name: tls
          secret: {secretName: {{ $.Values.tls.secretName }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        # Keeps unacknowledged results if the container crashes.
        - name: data
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        {{- with .extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
