{{- $fullname := include "lumesh.fullname" . -}}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $fullname }}
  labels:
    {{- mustMergeOverwrite (dict "app" $fullname) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  # Selects only the headless Services, so that each node is scraped once, whether or not it is ready.
  selector:
    matchLabels: { app: {{ $fullname }}, lumesh/service: nodes }
  # The bundled alerts expect the job name `lumesh`.
  jobLabel: lumesh/job
  # This becomes the label `lumesh_cluster`, by which the alerts tell the releases in one namespace apart.
  podTargetLabels: [lumesh/cluster]
  endpoints:
    - port: api
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval | quote }}
      {{- if .Values.secrets.metrics }}
      basicAuth:
        username: { name: {{ include "lumesh.secret" . }}, key: metrics-username }
        password: { name: {{ include "lumesh.secret" . }}, key: metrics-password }
      {{- end }}
      {{- if dig "api" "tls" "cert" "" .Values.config }}
      scheme: https
      {{- with .Values.serviceMonitor.tlsConfig }}
      tlsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
{{- end }}
