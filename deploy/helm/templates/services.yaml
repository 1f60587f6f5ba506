{{- $fullname := include "lumesh.fullname" . -}}
# Headless Service for peer discovery. It includes pods that are not ready, because a node must join the cluster before
# it can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-nodes
  labels: { app: {{ $fullname }}{{ if .Values.serviceMonitor.enabled }}, lumesh/service: nodes, lumesh/job: lumesh{{ end }} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $fullname }} }
  ports:
    - { name: peers, port: 6788 }
    - { name: api, port: 6789 }
---
# Service for clients. It routes only to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}
  labels: { app: {{ $fullname }} }
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: { app: {{ include "lumesh.serving" . }} }
  {{- $ports := list }}
  {{- range .Values.config.servers }}
  {{- $ports = append $ports (dict "name" (printf "clients-%v" .port) "port" .port) }}
  {{- end }}
  {{- mustMergeOverwrite (dict "ports" $ports) (.Values.service.spec | default dict) | toYaml | nindent 2 }}
---
# Service for backends. It routes only to ready nodes, and any node can serve requests for the whole cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-api
  labels: { app: {{ $fullname }} }
spec:
  selector: { app: {{ include "lumesh.serving" . }} }
  ports:
    - { name: api, port: 6789 }
    - { name: grpc, port: 6787, appProtocol: kubernetes.io/h2c }
    - { name: redis, port: 6786 }
