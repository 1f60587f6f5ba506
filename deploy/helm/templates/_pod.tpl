{{/* The annotations of every pod. */}}
{{- define "lumesh.podAnnotations" -}}
{{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "6789" "prometheus.io/path" "/metrics" }}
{{- if dig "api" "tls" "cert" "" .Values.config }}
{{- $_ := set $annotations "prometheus.io/scheme" "https" }}
{{- end }}
{{- mustMergeOverwrite $annotations .Values.podAnnotations | toYaml }}
{{- end }}

{{/* The pod spec of a node, or of a gateway if the context has `isGateway`. */}}
{{- define "lumesh.pod" -}}
{{- $pod := mustMergeOverwrite (include "lumesh.defaultPod" . | fromYaml) (deepCopy .Values.pod) }}
{{- if .isGateway }}{{ $pod = mustMergeOverwrite $pod (deepCopy (.Values.gateways.pod | default dict)) }}{{ end }}
{{- /* An empty string also removes a field, because Helm drops a null from the values of a parent chart. */}}
{{- range $field, $value := $pod.securityContext }}{{ if eq (toString $value) "" }}{{ $_ := unset $pod.securityContext $field }}{{ end }}{{ end }}
{{- toYaml $pod }}
{{- end }}

{{/* The pod spec before the value `pod` is applied. The comments in ../../kubernetes/lumesh.yaml explain these fields. */}}
{{- define "lumesh.defaultPod" -}}
{{- $secure := dig "api" "tls" "cert" "" .Values.config }}
{{- $persistent := and (not .isGateway) (include "lumesh.persistent" .) }}
{{- $name := printf "%s%s" (include "lumesh.fullname" .) (empty .isGateway | ternary "" "-gateway") }}
{{- /* A node with a volume transfers its durable channels before it exits, and verifies its store before it listens. */}}
terminationGracePeriodSeconds: {{ add .Values.config.acceptWhileDrainingSeconds .Values.config.drainSeconds (default 0 .Values.config.drainExtensionSeconds) (dig "lua" "shutdownGraceSeconds" 5 .Values.config | include "lumesh.seconds") (empty $persistent | ternary 30 90) }}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  {{- if $persistent }}
  fsGroupChangePolicy: OnRootMismatch
  {{- end }}
  seccompProfile: { type: RuntimeDefault }
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: { app: {{ $name }} }
containers:
  - name: lumesh
    image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: ["start", "--config", "/etc/lumesh/lumesh.yaml"]
    env:
      - name: LUMESH_NODE_ID
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
      {{- if and .Values.zoneFrom (not (dig "node" "zone" "" .Values.config)) }}
      - name: LUMESH_NODE_ZONE
        valueFrom: { fieldRef: { fieldPath: {{ .Values.zoneFrom | quote }} } }
      {{- end }}
      - name: POD_IP
        valueFrom: { fieldRef: { fieldPath: status.podIP } }
      - name: LUMESH_CLUSTER_ADVERTISE
        value: "[$(POD_IP)]:6788"
      {{- if not (contains "LUMESH_READY_FILE" (toJson .Values.env)) }}
      - { name: LUMESH_READY_FILE, value: /dev/shm/lumesh-ready }
      {{- end }}
      {{- with include "lumesh.healthPort" . }}
      - { name: LUMESH_API_HEALTH_PORT, value: {{ quote . }} }
      {{- end }}
      {{- with .Values.env }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    {{- with .Values.envFrom }}
    envFrom:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    ports:
      {{- range .Values.config.servers }}
      - { name: clients-{{ .port }}, containerPort: {{ .port }} }
      {{- end }}
      - { name: api, containerPort: 6789 }
      - { name: peers, containerPort: 6788 }
      - { name: grpc, containerPort: 6787 }
      - { name: redis, containerPort: 6786 }
      {{- with include "lumesh.healthPort" . }}
      - { name: health, containerPort: {{ . }} }
      {{- end }}
    readinessProbe:
      httpGet: {{ include "lumesh.readinessRequest" . }}
      periodSeconds: 2
      timeoutSeconds: 5
      failureThreshold: 2
    livenessProbe:
      exec:
        command:
          - sh
          - -c
          - test -z "$(find "$LUMESH_READY_FILE.alive" ! -newermt '5 seconds ago')"
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: 3
    startupProbe:
      httpGet: { path: /healthz, port: api{{ if $secure }}, scheme: HTTPS{{ end }} }
      periodSeconds: 1
      failureThreshold: {{ empty $persistent | ternary 60 3600 }}
    resources:
      {{- toYaml (and .isGateway .Values.gateways.resources | default .Values.resources) | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: ["ALL"] }
    volumeMounts:
      - { name: config, mountPath: /etc/lumesh, readOnly: true }
      - { name: secret, mountPath: /etc/lumesh-secret, readOnly: true }
      {{- if $persistent }}
      - { name: data, mountPath: /var/lib/lumesh }
      {{- end }}
      {{- if .Values.scripts }}
      - { name: scripts, mountPath: /scripts, readOnly: true }
      {{- end }}
      {{- with .Values.volumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
volumes:
  - name: config
    configMap: { name: {{ $name }} }
  - name: secret
    secret: { secretName: {{ include "lumesh.secret" . }}, defaultMode: 0440 }
  {{- if .Values.scripts }}
  - name: scripts
    configMap: { name: {{ include "lumesh.fullname" . }}-scripts }
  {{- end }}
  {{- with .Values.volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
