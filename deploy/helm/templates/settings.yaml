{{- if not .Values.secrets.existing }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
stringData:
  cluster-secret: {{ required "set secrets.cluster: openssl rand -hex 32" .Values.secrets.cluster | quote }}
  previous-cluster-secret: {{ .Values.secrets.previousCluster | quote }}
  api-password: {{ required "set secrets.api: openssl rand -hex 32" .Values.secrets.api | quote }}
  {{- with .Values.secrets.admin }}
  admin-password: {{ . | quote }}
  {{- end }}
  {{- with .Values.secrets.metrics }}
  metrics-password: {{ . | quote }}
  {{- end }}
  {{- if .Values.secrets.metrics }}
  metrics-username: metrics
  {{- end }}
  {{- with .Values.secrets.clientToken }}
  client-token-secret: {{ . | quote }}
  {{- end }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  lumesh.yaml: |
    {{- include "lumesh.settings" . | nindent 4 }}
{{- with .Values.scripts }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-scripts
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
