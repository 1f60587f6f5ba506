apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: { app: {{ .Release.Name }} }
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: {{ .Release.Name }} }
  updateStrategy:
    type: RollingUpdate
  template:
    metadata:
      labels: { app: {{ .Release.Name }}, lumesh/cluster: {{ .Release.Name }} }
      annotations:
        {{- include "lumesh.podAnnotations" . | nindent 8 }}
        checksum/settings: {{ include "lumesh.checksum" . }}
    spec:
      {{- mustMergeOverwrite (include "lumesh.pod" . | fromYaml) (deepCopy .Values.pod) | toYaml | nindent 6 }}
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
  name: {{ .Release.Name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: {{ .Release.Name }} }
