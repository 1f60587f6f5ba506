{{- /* The pod of `helm test`. It needs only the API password. */}}
{{- $fullname := include "lumesh.fullname" . }}
{{- $name := printf "%s-test" $fullname }}
{{- $pod := include "lumesh.hookPod" (merge (dict "app" $name) .) | fromYaml }}
{{- $flags := list "--api" (printf "http://%s-api:6789" $fullname) }}
{{- if dig "api" "tls" "cert" "" .Values.config }}
{{- /* The chart knows neither the certificate's authority nor its host names. */}}
{{- $flags = list "--api" (printf "https://%s-api:6789" $fullname) "--insecure" }}
{{- end }}
{{- $password := dict "secretKeyRef" (dict "name" (include "lumesh.secret" .) "key" "api-password") }}
{{- $container := omit (first $pod.spec.containers) "envFrom" "volumeMounts" }}
{{- $_ := set $container "env" (list (dict "name" "API_PASSWORD" "valueFrom" $password)) }}
{{- $_ := set $container "command" (concat (list "bash" "-c" (.Files.Get "files/test.sh") "test") $flags) }}
{{- $spec := mustMergeOverwrite (omit $pod.spec "volumes") (dict "containers" (list $container) "activeDeadlineSeconds" 240) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "lumesh.hookName" (list $name $spec) }}
  labels:
    {{- toYaml $pod.metadata.labels | nindent 4 }}
  annotations:
    {{- toYaml $pod.metadata.annotations | nindent 4 }}
    helm.sh/hook: test
spec:
  {{- toYaml $spec | nindent 2 }}
