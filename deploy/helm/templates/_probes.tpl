{{/*
The number of the health port, or empty if the pods have none.
*/}}
{{- define "lumesh.healthPort" -}}
{{- $api := get .Values.config "api" | default dict }}
{{- if hasKey $api "healthPort" }}
  {{- int $api.healthPort | default "" }}
{{- else }}
  {{- $port := 6785 }}
  {{- range .Values.config.servers }}
    {{- if eq (int .port) $port }}{{ fail "a listener uses port 6785, which is the default for probes: set config.api.healthPort to a free port" }}{{ end }}
  {{- end }}
  {{- $port }}
{{- end }}
{{- end }}

{{/*
The `httpGet` of the readiness probe. Without a health port, it uses the first client listener that serves /readyz, which can fail
while that listener is full. The API port is the last choice, because it fails whenever backends overload the node.
*/}}
{{- define "lumesh.readinessRequest" -}}
{{- $choices := list }}
{{- if include "lumesh.healthPort" . }}{{ $choices = list (dict "name" "health") }}{{ end }}
{{- range .Values.config.servers }}
  {{- $isHttp := has (.protocol | default "websocket" | trim | lower) (list "websocket" "centrifuge" "pusher" "durable-streams") }}
  {{- $isReachable := has (.bind | default "::") (list "::" "0.0.0.0") }}
  {{- $path := include "lumesh.options" .options | fromJson | dig "path" "value" "/" | toString }}
  {{- if and $isHttp $isReachable (ne $path "/readyz") }}
    {{- $choices = append $choices (dict "name" (printf "clients-%v" .port) "tls" .tls) }}
  {{- end }}
{{- end }}
{{- $port := append $choices (dict "name" "api" "tls" (dig "api" "tls" dict .Values.config)) | first -}}
{ path: /readyz, port: {{ $port.name }}{{ if ($port.tls | default dict).cert }}, scheme: HTTPS{{ end }} }
{{- end }}

{{/*
Takes the context and the Ingress's port, and returns its annotations. Azure's controller copies the port of the readiness probe, but
uses the backend's protocol. The health port has no TLS, so the check of an HTTPS backend must go to the listener.
*/}}
{{- define "lumesh.ingressAnnotations" -}}
{{- $annotations := (first .).Values.ingress.annotations | default dict | deepCopy }}
{{- if eq (get $annotations "appgw.ingress.kubernetes.io/backend-protocol" | lower) "https" }}
  {{- $annotations = merge $annotations (dict "appgw.ingress.kubernetes.io/health-probe-port" (last . | toString)) }}
{{- end }}
{{- toYaml $annotations }}
{{- end }}
