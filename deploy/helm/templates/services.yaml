# Headless Service for peer discovery. It includes pods that are not ready, because a node must join the cluster before
# it can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: { app: {{ .Release.Name }}{{ if .Values.serviceMonitor.enabled }}, lumesh/service: nodes, lumesh/job: lumesh{{ end }} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ .Release.Name }} }
  ports:
    - { name: peers, port: 6788 }
    - { name: api, port: 6789 }
---
# Service for clients. It routes only to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: { app: {{ .Release.Name }} }
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: { app: {{ include "lumesh.serving" . }} }
  ports:
    {{- range .Values.config.servers }}
    - { name: clients-{{ .port }}, port: {{ .port }} }
    {{- end }}
---
# Service for backends. It routes only to ready nodes, and any node can serve requests for the whole cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-api
  labels: { app: {{ .Release.Name }} }
spec:
  selector: { app: {{ include "lumesh.serving" . }} }
  ports:
    - { name: api, port: 6789 }
    - { name: grpc, port: 6787, appProtocol: kubernetes.io/h2c }
    - { name: redis, port: 6786 }
