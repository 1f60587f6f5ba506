{{/* Takes a weight, and returns the annotations of a resource of the check. Argo CD runs such a hook before every sync. */}}
{{- define "lumesh.checkAnnotations" -}}
helm.sh/hook: pre-upgrade
helm.sh/hook-weight: {{ quote . }}
helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{/*
The pod template of the check. The context's `copies` maps the names of the chart's volumes to sources with the new contents.

The check runs before anything else is applied. A parent chart, or a tool that uses `helm template`, may be about to create or change
the user's Secrets and ConfigMaps. The pod then does not wait for them, and files/config-check.sh tolerates the errors that they can
cause. `$uncertain` collects the paths and variable names by which that script recognizes these errors.
*/}}
{{- define "lumesh.checkPod" -}}
{{- $pod := include "lumesh.hookPod" . | fromYaml }}
{{- $container := first $pod.spec.containers }}
{{- $mayChange := or (not .Release.IsUpgrade) (contains "/charts/" .Template.BasePath) }}
{{- $uncertain := list }}
{{- $references := list }}

{{- $volumes := list }}
{{- range $volume := $pod.spec.volumes }}
  {{- if hasKey $.copies .name }}
    {{- $volume = mustMergeOverwrite $volume (get $.copies .name) }}
  {{- else }}
    {{- /* Other kinds of volume may be attached to another machine, or filled by an init container. */}}
    {{- if not (or .secret .configMap .projected .downwardAPI .hostPath .nfs .image (and .csi (not $mayChange))) }}
      {{- $volume = dict "name" .name "emptyDir" dict }}
    {{- end }}
    {{- range append (dig "projected" "sources" list $volume | default list) $volume }}
      {{- $references = append $references (or .secret .configMap) }}
    {{- end }}
    {{- range $container.volumeMounts }}
      {{- if and (eq .name $volume.name) (or $mayChange (hasKey $volume "emptyDir")) }}
        {{- $uncertain = append $uncertain (clean .mountPath) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- $volumes = append $volumes $volume }}
{{- end }}
{{- if and (not .isGateway) (include "lumesh.persistent" .) }}
  {{- $volumes = append $volumes (dict "name" "data" "emptyDir" dict) }}
{{- end }}
{{- $_ := set $pod.spec "volumes" $volumes }}

{{- if $mayChange }}
  {{- /* A LUMESH_ variable can supply any setting, so its absence can cause any error. */}}
  {{- $anyError := "*" }}
  {{- range $variable := $container.env }}
    {{- range pick (.valueFrom | default dict) "secretKeyRef" "configMapKeyRef" }}
      {{- $references = append $references . }}
      {{- $uncertain = append $uncertain (hasPrefix "LUMESH_" $variable.name | ternary $anyError $variable.name) }}
    {{- end }}
  {{- end }}
  {{- range $container.envFrom }}
    {{- $references = append $references (or .secretRef .configMapRef) }}
    {{- $uncertain = append $uncertain $anyError }}
  {{- end }}
  {{- range compact $references }}{{ $_ := set . "optional" true }}{{ end }}
{{- end }}

{{- /* The pod's status shows the errors. Helm could print them with hook-output-log-policy, but that crashes Flux's controller. */}}
{{- $_ := set $container "terminationMessagePolicy" "FallbackToLogsOnError" }}
{{- $_ := set $container "args" (list "config" "check" "/etc/lumesh/lumesh.yaml") }}
{{- with $uncertain }}
  {{- $_ := set $container "command" (list "sh" "-c" ($.Files.Get "files/config-check.sh") "config-check" (uniq . | join "\n")) }}
{{- end }}
{{- toYaml $pod }}
{{- end }}
