{{- $fullname := include "lumesh.fullname" . -}}
{{- if not .Values.secrets.existing }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $fullname }}
stringData:
  {{- include "lumesh.secretData" . | nindent 2 }}
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}
data:
  lumesh.yaml: |
    {{- include "lumesh.settings" . | nindent 4 }}
{{- with .Values.scripts }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-scripts
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
