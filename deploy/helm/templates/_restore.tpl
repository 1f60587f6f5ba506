{{/*
The labels by which the StatefulSet selects its pods. Kubernetes rejects a change of a selector, so the StatefulSet must be deleted
to enter or leave the restore mode. A restore therefore never runs beside a node, and all nodes start together after it.
*/}}
{{- define "lumesh.nodeSelector" -}}
{ app: {{ include "lumesh.fullname" . }}{{ if include "lumesh.isRestoring" . }}, lumesh/mode: restore{{ end }} }
{{- end }}

{{/* Fails if the installed StatefulSet is in the other mode. Kubernetes would refuse it only after Helm had applied other resources. */}}
{{- define "lumesh.requireSameMode" -}}
{{- $fullname := include "lumesh.fullname" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $fullname }}
  {{- if ne (hasKey .spec.selector.matchLabels "lumesh/mode") (include "lumesh.isRestoring" $ | empty | not) }}
    {{- fail (printf "restore.enabled cannot change while the StatefulSet %s exists: follow \"Restore\" in docs/kubernetes.md" $fullname) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The source of the volume from which the pods restore. A download does not go to the volume that holds the job's backups. */}}
{{- define "lumesh.restoreVolume" -}}
{{- $restore := .Values.restore }}
{{- $ofJob := (include "lumesh.backupValues" . | fromYaml).volume }}
{{- $volume := $restore.volume | default (and $restore.download (include "lumesh.isLasting" $ofJob) | empty | ternary $ofJob dict) }}
{{- if and $restore.download (include "lumesh.isLasting" $volume) }}
  {{- fail "restore.volume must be an emptyDir or an ephemeral volume if restore.download is set, because each pod downloads its own copy" }}
{{- else if not (or $restore.download (include "lumesh.isLasting" $volume)) }}
  {{- fail "restore.enabled needs a backup: set restore.download, or set restore.volume to the persistentVolumeClaim that has the backups" }}
{{- end }}
{{- $volume | default (dict "emptyDir" dict) | toYaml }}
{{- end }}

{{/* The pod template of the StatefulSet in the restore mode. It is scheduled as a node is, so that new volumes are in the right zones. */}}
{{- define "lumesh.restorePod" -}}
{{- include "lumesh.requireStores" (list . "restore") }}
{{- $fullname := include "lumesh.fullname" . }}
{{- $restore := .Values.restore }}
{{- $node := include "lumesh.pod" . | fromYaml }}
{{- $pod := include "lumesh.transferPod" (merge (dict "app" $fullname) .) | fromYaml }}
{{- $_ := mustMergeOverwrite $pod.metadata.labels (dict "lumesh/cluster" $fullname "lumesh/mode" "restore") }}
{{- $jobPod := (include "lumesh.backupValues" . | fromYaml).pod | default dict }}
{{- $identity := pick $jobPod "serviceAccountName" "automountServiceAccountToken" "imagePullSecrets" }}
{{- $spec := mustMergeOverwrite (omit $pod.spec "restartPolicy") (pick $node "affinity" "topologySpreadConstraints") $identity }}
{{- $base := first $spec.containers }}
{{- with $restore.download }}
  {{- $_ := set $spec "initContainers" (list (include "lumesh.transferContainer" (dict "container" . "name" "download" "base" $base "readOnly" false) | fromYaml)) }}
{{- end }}
{{- $args := list (clean (printf "/backup/%s" ($restore.name | default ""))) "/var/lib/lumesh" "$(POD_NAME)" "6788" }}
{{- range until (int .Values.replicas) }}{{ $args = append $args (printf "%s-%d=%s-%d.%s-nodes:6788" $fullname . $fullname . $fullname) }}{{ end }}
{{- $container := dict
  "name" "restore"
  "command" (list "node" "--input-type=module" "--eval" (.Files.Get "files/restore.mjs") "restore")
  "args" $args
  "env" (list (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name"))))
  "readinessProbe" (dict "httpGet" (dict "path" "/readyz" "port" 6788) "periodSeconds" 2 "timeoutSeconds" 5)
  "resources" (first $node.containers).resources
  "volumeMounts" (list
    (dict "name" "backup" "mountPath" "/backup" "readOnly" true)
    (dict "name" "data" "mountPath" "/var/lib/lumesh")
    (dict "name" "tmp" "mountPath" "/tmp")) }}
{{- $_ := set $spec "containers" (list (merge $container (omit $base "resources"))) }}
{{- $_ := set $spec "volumes" (append $spec.volumes (merge (dict "name" "backup") (include "lumesh.restoreVolume" . | fromYaml))) }}
{{- dict "metadata" $pod.metadata "spec" $spec | toYaml }}
{{- end }}
