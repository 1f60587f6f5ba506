{{/*
The metadata and spec of a pod that runs one command. It has a node's image, identity and placement, so that the same admission
policies accept it. The context's `app` becomes its label, which no Service or PodDisruptionBudget of the chart selects.
*/}}
{{- define "lumesh.hookPod" -}}
{{- $overrides := .Values.hookPods | default dict }}
{{- $labels := dict "app" .app "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled" }}
{{- $annotations := dict
  "prometheus.io/scrape" "false"
  "linkerd.io/inject" "disabled"
  "consul.hashicorp.com/connect-inject" "false"
  "dapr.io/enabled" "false"
  "vault.hashicorp.com/agent-pre-populate-only" "true" }}
{{- $metadata := mustMergeOverwrite
  (dict "labels" (.Values.podLabels | default dict) "annotations" (.Values.podAnnotations | default dict) | deepCopy)
  (dict "labels" $labels "annotations" $annotations)
  (pick $overrides "labels" "annotations") }}
{{- /* Init containers can have side effects, and the rules that keep the nodes apart could leave no machine for this pod. */}}
{{- $spec := omit (include "lumesh.pod" . | fromYaml) "initContainers" "topologySpreadConstraints" "readinessGates" }}
{{- with $spec.affinity }}{{ $_ := set $spec "affinity" (pick . "nodeAffinity") }}{{ end }}
{{- $container := omit (first $spec.containers) "args" "ports" "readinessProbe" "livenessProbe" "startupProbe" }}
{{- $requests := dict "requests" (dict "cpu" "50m" "memory" "128Mi") }}
{{- $_ := set $container "resources" (mustMergeOverwrite ($container.resources | default dict) $requests ($overrides.resources | default dict)) }}
{{- $spec = mustMergeOverwrite $spec (dict "containers" (list $container) "restartPolicy" "Never" "terminationGracePeriodSeconds" 1) }}
{{- dict "metadata" $metadata "spec" $spec | toYaml }}
{{- end }}

{{/*
Takes a prefix and a spec, and returns a name that changes with the spec. `kubectl apply` creates hooks as ordinary resources,
and could not change an existing Job or pod.
*/}}
{{- define "lumesh.hookName" -}}
{{- first . | trunc 54 | trimSuffix "-" }}-{{ last . | toYaml | sha256sum | trunc 8 }}
{{- end }}
