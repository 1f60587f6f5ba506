{{- $backup := include "lumesh.backupValues" . | fromYaml }}
{{- if and $backup.enabled (not (include "lumesh.isRestoring" .)) }}
{{- include "lumesh.requireStores" (list . "backup") }}
{{- if not .Values.secrets.backup }}
  {{- fail "backup.enabled needs secrets.backup (openssl rand -hex 32): with secrets.existing, add the key backup-password to that Secret and set secrets.backup to any text" }}
{{- end }}
{{- if include "lumesh.isLasting" $backup.volume }}
  {{- if not $backup.keep }}{{ fail "backup.volume outlives the job and would fill up: set backup.keep to the number of backups to keep in it" }}{{ end }}
{{- else if not $backup.upload }}
  {{- fail "the backup would be deleted with its pod: set backup.upload, or set backup.volume to a persistentVolumeClaim" }}
{{- else if $backup.keep }}
  {{- fail "backup.keep has no effect on a volume that is deleted with its pod: remove it, and expire old backups with your upload tool" }}
{{- end }}
{{- $name := include "lumesh.backupName" . }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
spec:
  schedule: {{ $backup.schedule | quote }}
  {{- with $backup.timeZone }}
  timeZone: {{ . | quote }}
  {{- end }}
  {{- if kindIs "bool" $backup.suspend }}
  suspend: {{ $backup.suspend }}
  {{- end }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    metadata:
      labels: { app: {{ $name }} }
    spec:
      backoffLimit: {{ int $backup.retries }}
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      # A finished pod keeps its logs, but also the claim of an ephemeral volume.
      ttlSecondsAfterFinished: 86400
      template:
        {{- include "lumesh.backupPod" . | nindent 8 }}
{{- end }}
