{{- $fullname := include "lumesh.fullname" . -}}
{{- if .Values.ingress.enabled }}
{{- $ports := list }}
{{- range .Values.config.servers }}{{ $ports = append $ports (int .port) }}{{ end }}
{{- $port := int (.Values.ingress.port | default (first $ports)) }}
{{- if not (has $port $ports) }}
{{- fail (printf "ingress.port is %d, but config.servers has the ports %v" $port $ports) }}
{{- end }}
{{- if not .Values.ingress.hosts }}
{{- fail "ingress.enabled needs at least one host name in ingress.hosts" }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $fullname }}
  labels: { app: {{ $fullname }} }
  {{- with include "lumesh.ingressAnnotations" (list . $port) | fromYaml }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  {{- with .Values.ingress.tls }}
  tls:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range .Values.ingress.hosts }}
    - host: {{ . | quote }}
      http:
        paths:
          - path: {{ $.Values.ingress.path | quote }}
            pathType: Prefix
            backend:
              service: { name: {{ $fullname }}, port: { number: {{ $port }} } }
    {{- end }}
{{- end }}
