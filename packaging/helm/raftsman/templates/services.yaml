# The Service for clients. It routes to any ready JobTracker.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftsman.name" . }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ include "raftsman.selector" . | nindent 4 }}
    app.kubernetes.io/component: jobtracker
  ports:
    - {name: client, port: 5870, targetPort: client}
---
# Gives each JobTracker a DNS name. Pods are published before they are ready, because they must reach each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "raftsman.peers" . }}
  labels: {{ include "raftsman.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "raftsman.selector" . | nindent 4 }}
    app.kubernetes.io/component: jobtracker
  ports:
    - {name: client, port: 5870, targetPort: client}
    - {name: peer, port: 5871, targetPort: peer}
