{{- $fullname := include "lumesh.fullname" . -}}
{{- if include "lumesh.hasGateways" . }}
{{- $name := printf "%s-gateway" $fullname }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  lumesh.yaml: |
    {{- include "lumesh.gatewaySettings" . | nindent 4 }}
{{- /* A gateway must not outlive the nodes in a restore, because it remembers their later state. */}}
{{- if not (include "lumesh.isRestoring" .) }}
{{- /*
A number that Helm sets can be outdated by the time it is applied, so an autoscaled Deployment has none. However, removing the field
resets it to 1. A label therefore marks a Deployment that was created without it, and any other one keeps its current number.
*/}}
{{- $installed := dict }}
{{- if .Values.gateways.autoscaled }}{{ $installed = lookup "apps/v1" "Deployment" .Release.Namespace $name }}{{ end }}
{{- $omitsReplicas := and .Values.gateways.autoscaled (or (empty $installed) (eq (dig "metadata" "labels" "lumesh/replicas" "" $installed) "omitted")) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }}{{ if $omitsReplicas }}, lumesh/replicas: omitted{{ end }} }
spec:
  {{- if not .Values.gateways.autoscaled }}
  replicas: {{ .Values.gateways.replicas | default 2 }}
  {{- else if not $omitsReplicas }}
  replicas: {{ $installed.spec.replicas }}
  {{- end }}
  selector:
    matchLabels: { app: {{ $name }} }
  # A new gateway is ready before an old one drains, so its clients have somewhere to reconnect.
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels:
        {{- merge (dict "app" $name "lumesh/cluster" $fullname) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- include "lumesh.podAnnotations" . | nindent 8 }}
        checksum/settings: {{ include "lumesh.gatewaySettings" . | sha256sum }}
    spec:
      {{- include "lumesh.pod" (merge (dict "isGateway" true) .) | nindent 6 }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $name }} }
{{- if .Values.serviceMonitor.enabled }}
---
# Headless Service through which the ServiceMonitor finds the gateways.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: { app: {{ $fullname }}, lumesh/service: nodes, lumesh/job: lumesh }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: api, port: 6789 }
{{- end }}
{{- end }}
