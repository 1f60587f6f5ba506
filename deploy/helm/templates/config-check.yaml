{{- /*
Checks the new settings and scripts before an upgrade applies them. All pods mount the same ConfigMaps, so a mistake in those would
keep even the old pods from restarting. `configCheck` is absent after an upgrade from an older chart with --reuse-values.
*/}}
{{- $options := .Values.configCheck | default dict }}
{{- if dig "enabled" true $options }}
{{- $fullname := include "lumesh.fullname" . }}
{{- $name := printf "%s-config-check" $fullname }}
{{- $app := trunc 63 $name | trimSuffix "-" }}
{{- $copies := dict }}
{{- $settings := dict "node" (include "lumesh.settings" .) }}
{{- if include "lumesh.hasGateways" . }}{{ $_ := set $settings "gateway" (include "lumesh.gatewaySettings" .) }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  annotations:
    {{- include "lumesh.checkAnnotations" 0 | nindent 4 }}
data:
  {{- toYaml $settings | nindent 2 }}
{{- with .Values.scripts }}
{{- $_ := set $copies "scripts" (dict "configMap" (dict "name" (printf "%s-scripts" $name))) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-scripts
  annotations:
    {{- include "lumesh.checkAnnotations" 0 | nindent 4 }}
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if not .Values.secrets.existing }}
{{- $_ := set $copies "secret" (dict "secret" (dict "secretName" $name)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    {{- include "lumesh.checkAnnotations" 0 | nindent 4 }}
stringData:
  {{- include "lumesh.secretData" . | nindent 2 }}
{{- end }}
{{- range $role, $_ := $settings }}
{{- $isGateway := eq $role "gateway" }}
{{- $_ := set $copies "config" (dict "configMap" (dict "name" $name "items" (list (dict "key" $role "path" "lumesh.yaml")))) }}
{{- $pod := include "lumesh.checkPod" (merge (dict "app" $app "copies" $copies "isGateway" $isGateway) $) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "lumesh.hookName" (list $name $pod) }}
  labels: { app: {{ $app }} }
  annotations:
    {{- /* The Jobs run one after the other, so that a quota needs room for only one pod. */}}
    {{- include "lumesh.checkAnnotations" (ternary 2 1 $isGateway) | nindent 4 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ $options.timeoutSeconds | default 600 | int }}
  ttlSecondsAfterFinished: 3600
  template:
    {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
