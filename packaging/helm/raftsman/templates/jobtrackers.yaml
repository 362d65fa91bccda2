{{- $tls := .Values.tls.secretName }}
{{- if not (or $tls .Values.insecure) }}
{{- fail "TLS is not configured, so any pod that reaches a port would control the cluster; set tls.secretName, or set insecure=true to accept this" }}
{{- end }}
{{- $scheme := ternary "HTTPS" "HTTP" (ne $tls "") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "raftsman.name" . }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
    app.kubernetes.io/component: jobtracker
spec:
  serviceName: {{ include "raftsman.peers" . }}
  replicas: {{ .Values.replicas }}
  # Start all pods in parallel. After a full outage, none becomes ready until a majority is running.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "raftsman.selector" . | nindent 6 }}
      app.kubernetes.io/component: jobtracker
  template:
    metadata:
      labels: {{ include "raftsman.labels" . | nindent 8 }}
        app.kubernetes.io/component: jobtracker
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      {{- include "raftsman.pod" . | nindent 6 }}
      # Allows time to transfer leadership, finish the requests in flight and close the databases.
      terminationGracePeriodSeconds: {{ include "raftsman.jobtrackerGracePeriod" . }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{ toYaml . | nindent 8 }}
      {{- end }}
      # Spread the pods, so that the loss of one host or zone does not take down a majority.
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "raftsman.selector" $ | nindent 14 }}
              app.kubernetes.io/component: jobtracker
        {{- end }}
      containers:
        - name: jobtracker
          image: {{ include "raftsman.image" . }}
          {{- include "raftsman.container" . | nindent 10 }}
          args: [jobtracker]
          env: {{ include "raftsman.env" (list (include "raftsman.jobtrackerEnv" .) .Values.env) | nindent 12 }}
          ports:
            - {name: client, containerPort: 5870}
            - {name: peer, containerPort: 5871}
          # Loading a large state can take minutes before the first response.
          startupProbe:
            httpGet: {path: /livez, port: client, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 300
          # This probe does not fail when there is no majority, because a restart would not help.
          livenessProbe:
            httpGet: {path: /livez, port: client, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: client, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftsman}
            - {name: tmp, mountPath: /tmp}
            {{- if $tls }}
            - {name: tls, mountPath: {{ include "raftsman.tls" . }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        {{- if $tls }}
        # The files belong to the pod's group. Raftsman rejects a world-readable key.
        - name: tls
          secret: {secretName: {{ $tls }}, defaultMode: 0440}
        {{- end }}
        - name: tmp
          emptyDir: {}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  # The data directory holds a node's identity and data, so the claims are kept when the release is deleted.
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{ include "raftsman.selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "raftsman.name" . }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "raftsman.selector" . | nindent 6 }}
      app.kubernetes.io/component: jobtracker
