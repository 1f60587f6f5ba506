# A three-node cluster. The Helm chart in ../helm creates the same resources.
#
# Push the image built from the repository's Dockerfile to your registry, and adapt `clients.subscribe`. Replace each
# `change-me`, which the nodes refuse, with its own output of `openssl rand -hex 32`. Then run `kubectl apply -f lumesh.yaml`.
#
# The nodes run in a StatefulSet so that they keep their IDs across restarts. They have no persistent volumes. For
# durable channels, generate a manifest with `helm template --set persistence.enabled=true` (docs/kubernetes.md).
apiVersion: v1
kind: Secret
metadata:
  name: lumesh
stringData:
  cluster-secret: change-me
  previous-cluster-secret: ""
  api-password: change-me
  admin-password: change-me
  metrics-password: change-me
  metrics-username: metrics # A ServiceMonitor reads the name from a Secret too.
  client-token-secret: change-me # Your backend signs the clients' tokens with it.
  previous-client-token-secret: ""
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: lumesh
data:
  lumesh.yaml: |
    cluster:
      bind: "::" # all IPv6 and IPv4 addresses
      seeds: ["lumesh-nodes:6788"]
      secretFile: /etc/lumesh-secret/cluster-secret
      # Holds the old secret during secret rotation, and is empty otherwise.
      previousSecretFile: /etc/lumesh-secret/previous-cluster-secret
    api:
      bind: "::"
    access:
      metrics: users
      health: open # Probes do not authenticate.
      users:
        - username: back-end
          passwordFile: /etc/lumesh-secret/api-password
          roles: [publish, consume, sessions]
        - username: admin # for the console and the command line
          passwordFile: /etc/lumesh-secret/admin-password
          roles: [read, write]
        - username: metrics # for the basic_auth setting of Prometheus
          passwordFile: /etc/lumesh-secret/metrics-password
          roles: [metrics]
    clients:
      token:
        hmacSecretFile: /etc/lumesh-secret/client-token-secret
        previousHmacSecretFile: /etc/lumesh-secret/previous-client-token-secret
      # The channels that a client may read (docs/authentication.md).
      subscribe: ["user:{user}"]
    servers:
      - port: 6790
        bind: "::"
        protocol: websocket
        # Serves centrifuge-js and the other Centrifugo clients too.
        centrifuge: true
      # A port for Centrifugo clients only.
      - port: 6791
        bind: "::"
        protocol: centrifuge
    # How long a node keeps accepting clients after /readyz starts to return 503. This gives kube-proxy and load
    # balancers time to stop routing to it.
    acceptWhileDrainingSeconds: 5
    drainSeconds: 20
    drainExtensionSeconds: 40
---
# Headless Service for peer discovery. It includes pods that are not ready, because a node must join the cluster before
# it can become ready.
apiVersion: v1
kind: Service
metadata:
  name: lumesh-nodes
  labels: { app: lumesh }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: lumesh }
  ports:
    - { name: peers, port: 6788 }
    - { name: api, port: 6789 }
---
# Service for clients. It routes only to ready nodes. It is separate from the API Service, so you can expose it without
# exposing the API.
apiVersion: v1
kind: Service
metadata:
  name: lumesh
  labels: { app: lumesh }
spec:
  selector: { app: lumesh }
  ports:
    - { name: clients-6790, port: 6790 }
    - { name: clients-6791, port: 6791 }
---
# Service for backends. It routes only to ready nodes, and any node can serve requests for the whole cluster.
apiVersion: v1
kind: Service
metadata:
  name: lumesh-api
  labels: { app: lumesh }
spec:
  selector: { app: lumesh }
  ports:
    - { name: api, port: 6789 }
    - { name: grpc, port: 6787, appProtocol: kubernetes.io/h2c }
    - { name: redis, port: 6786 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: lumesh
  labels: { app: lumesh }
spec:
  serviceName: lumesh-nodes
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: lumesh }
  updateStrategy:
    type: RollingUpdate
  template:
    metadata:
      labels: { app: lumesh, lumesh/cluster: lumesh } # the alerts compare the nodes of one cluster
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "6789"
        prometheus.io/path: /metrics
    spec:
      # SIGTERM starts the drain. /readyz returns 503, the node accepts new clients for acceptWhileDrainingSeconds, and
      # then it leaves the cluster and closes its clients over drainSeconds. The grace period must exceed the sum of
      # both and drainExtensionSeconds.
      terminationGracePeriodSeconds: 100
      # A node reads settings from LUMESH_* variables, and does not need the ones that Kubernetes generates for
      # Services.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: lumesh }
      containers:
        - name: lumesh
          image: lumesh:latest
          args: ["start", "--config", "/etc/lumesh/lumesh.yaml"]
          env:
            # The pod name (lumesh-0, lumesh-1 and so on) is stable across restarts.
            - name: LUMESH_NODE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # A channel's replicas are placed on different Kubernetes nodes.
            - name: LUMESH_NODE_ZONE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: LUMESH_CLUSTER_ADVERTISE
              # The brackets are required for IPv6 and allowed for IPv4.
              value: "[$(POD_IP)]:6788"
            - { name: LUMESH_READY_FILE, value: /dev/shm/lumesh-ready }
            - { name: LUMESH_API_HEALTH_PORT, value: "6785" }
          ports:
            - { name: clients-6790, containerPort: 6790 }
            - { name: clients-6791, containerPort: 6791 }
            - { name: api, containerPort: 6789 }
            - { name: peers, containerPort: 6788 }
            - { name: grpc, containerPort: 6787 }
            - { name: redis, containerPort: 6786 }
            - { name: health, containerPort: 6785 }
          # A node is ready when it has joined, has loaded its scripts, has verified each peer link and is not draining.
          # The probe also tests the pod's network. It has its own port, so it does not wait behind clients or backends.
          # A deleted pod is removed from its Services immediately, regardless of probes.
          readinessProbe:
            httpGet: { path: /readyz, port: health }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          # The node rewrites its .alive file every second, so only a frozen process is restarted.
          livenessProbe:
            exec:
              command:
                - sh
                - -c
                - test -z "$(find "$LUMESH_READY_FILE.alive" ! -newermt '5 seconds ago')"
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # If you set api.tls, add `scheme: HTTPS`.
          startupProbe:
            httpGet: { path: /healthz, port: api }
            periodSeconds: 1
            failureThreshold: 60
          resources:
            # A node uses one CPU core. It needs about 12 KB of memory per idle connection, plus the Lua VMs
            # (lua.memoryLimitMb) and the peer send queues.
            requests: { cpu: "1", memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: ["ALL"] }
          volumeMounts:
            - { name: config, mountPath: /etc/lumesh, readOnly: true }
            - { name: secret, mountPath: /etc/lumesh-secret, readOnly: true }
      volumes:
        - name: config
          configMap: { name: lumesh }
        - name: secret
          secret: { secretName: lumesh, defaultMode: 0440 }
---
# Limits voluntary disruptions (node drains, upgrades) to one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lumesh
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: lumesh }
