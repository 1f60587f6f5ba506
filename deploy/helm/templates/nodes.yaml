{{- if eq (get .Values "enabled" | toString) "false" }}
{{- fail (printf "enabled=false has no effect unless the parent's Chart.yaml gives this dependency `condition: %s.enabled`" .Chart.Name) }}
{{- end }}
{{- include "lumesh.requireSameMode" . }}
{{- $fullname := include "lumesh.fullname" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $fullname }}
  labels: { app: {{ $fullname }} }
spec:
  serviceName: {{ $fullname }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "lumesh.nodeSelector" . }}
  updateStrategy:
    type: RollingUpdate
  template:
    {{- if include "lumesh.isRestoring" . }}
    {{- include "lumesh.restorePod" . | nindent 4 }}
    {{- else }}
    metadata:
      labels:
        {{- merge (dict "app" $fullname "lumesh/cluster" $fullname) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- include "lumesh.podAnnotations" . | nindent 8 }}
        checksum/settings: {{ include "lumesh.checksum" . }}
    spec:
      {{- include "lumesh.pod" . | nindent 6 }}
    {{- end }}
  {{- if include "lumesh.persistent" . }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- with .Values.persistence.labels }}
        labels:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size | default "10Gi" | quote }} }
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $fullname }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ $fullname }} }
