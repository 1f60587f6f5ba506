# A mesh of three nodes:  kubectl apply -f lumesh.yaml        (with Helm: ../helm, which makes the same)
#
# A StatefulSet, because a node keeps its name over restarts. Nodes find each other through the headless service lumesh-nodes, which
# also lists pods that are not ready yet: a mesh that waited for readiness before it meets would never become ready.
# Before use: push the image of the repository's Dockerfile to your registry, and change the two secrets.
apiVersion: v1
kind: Secret
metadata:
  name: lumesh
stringData:
  cluster-secret: change-me
  previous-cluster-secret: ""
  api-password: change-me
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: lumesh
data:
  lumesh.yaml: |
    cluster:
      bind: 0.0.0.0 # in an IPv6 or dual-stack cluster: "::", here and below
      seeds: ["lumesh-nodes:6788"]
      secretFile: /etc/lumesh-secret/cluster-secret
      # While the secret is being changed: the one before it. Empty: none.
      previousSecretFile: /etc/lumesh-secret/previous-cluster-secret
    api:
      bind: 0.0.0.0
    access:
      users:
        - username: back-end
          passwordFile: /etc/lumesh-secret/api-password
          roles: [read, write]
    # Anyone who reaches these listeners can subscribe to every channel until you set clients.token (docs/authentication.md).
    servers:
      - port: 6790
        protocol: websocket
        entry: /app/lua/entry.websocket.lua
      # For Centrifugo clients (docs/compatibility/centrifugo.md).
      - port: 6791
        protocol: centrifuge
        entry: /app/lua/entry.centrifuge.lua
    # Still takes clients for so long after readiness turned to 503: until every kube-proxy and load balancer has heard of it.
    acceptWhileDrainingSeconds: 5
    drainSeconds: 20
---
# Peers, by pod. publishNotReadyAddresses: see above.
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
# Clients: ready nodes only. Whoever makes this one reachable from outside does not open the API with it.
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
# Back ends: ready nodes only, and any of them answers for the whole mesh.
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
      labels: { app: lumesh }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "6789"
        prometheus.io/path: /metrics
    spec:
      # SIGTERM begins the drain: readiness turns to 503, new clients are taken for acceptWhileDrainingSeconds, then the node leaves the
      # mesh and clients are closed over drainSeconds. Give it the time of both, and some.
      terminationGracePeriodSeconds: 60
      # A node reads its settings from variables; those that Kubernetes makes of Services say nothing that it needs.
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
            # The pod's name: lumesh-0, lumesh-1 …, the same after a restart.
            - name: LUMESH_NODE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: LUMESH_CLUSTER_ADVERTISE
              # Brackets for IPv6; an IPv4 address may have them.
              value: "[$(POD_IP)]:6788"
          ports:
            - { name: clients-6790, containerPort: 6790 }
            - { name: clients-6791, containerPort: 6791 }
            - { name: api, containerPort: 6789 }
            - { name: peers, containerPort: 6788 }
            - { name: grpc, containerPort: 6787 }
            - { name: redis, containerPort: 6786 }
          # Ready is: joined, scripts loaded, a message echoed over each link, not draining. One late answer takes no clients from a node; a pod
          # that is deleted leaves its Services at once, whatever a probe says. With api.tls each of the three probes wants `scheme: HTTPS`.
          readinessProbe:
            httpGet: { path: /readyz, port: api }
            periodSeconds: 2
            failureThreshold: 3
          livenessProbe:
            httpGet: { path: /healthz, port: api }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          startupProbe:
            httpGet: { path: /healthz, port: api }
            periodSeconds: 1
            failureThreshold: 60
          resources:
            # One process uses one core. Memory: about 4 KB per idle connection, plus the VMs (lua.memoryLimitMb) and queues to peers.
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
# Voluntary disruptions (node drains, upgrades) take one node of the mesh at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lumesh
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: lumesh }
