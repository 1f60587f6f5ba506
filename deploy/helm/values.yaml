# helm install lumesh deploy/helm --set image.repository=registry.example/lumesh \
#   --set secrets.cluster=$(openssl rand -hex 32) --set secrets.api=$(openssl rand -hex 32) \
#   --set secrets.clientToken=$(openssl rand -hex 32)

# How many nodes. Each uses one core.
replicas: 3

# What the repository's Dockerfile builds, in your registry. Without a tag: the version of the chart's lumesh.
image:
  repository: lumesh
  tag: ""
  pullPolicy: IfNotPresent

# What the nodes prove to each other that they are of one mesh with, and the password of the API's user `back-end`. Both are required.
# While the first is being changed, the one before it is `previousCluster`: docs/security.md, "Secrets".
secrets:
  cluster: ""
  previousCluster: ""
  api: ""
  # The HMAC secret of client tokens, for every listener. To use another kind of key, or a key in an existing Secret, set
  # `config.clients.token` instead, for example { hmacSecretFile: /etc/lumesh-secret/client-token-secret }.
  clientToken: ""
  # A Secret of yours instead, with the keys cluster-secret, previous-cluster-secret and api-password. What else it has are files, too:
  # /etc/lumesh-secret/NAME for `valueFile` of a server's options, or for `tls`.
  existing: ""

# The chart refuses to install a listener that has no token key, no connect proxy and no custom script. Set this to true to accept
# such a listener. Anyone who reaches it can subscribe to every channel that `config.clients.subscribe` allows, by default all.
allowAnonymousClients: false

# Settings of the nodes, as in docs/reference/configuration.md. Where peers meet, the secrets and the user `back-end` are there already; ports but
# those of servers stay as they are, and so does `access.metrics`, since probes have no login.
# A change restarts one node after the other, and their clients connect again.
config:
  # Rules for every listener, for example { subscribe: ["news.*", "user:{user}"], publish: ["room.*"] }.
  # clients: {}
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

# Lua of your own: each is a file in /scripts, for `entry` above. Running nodes take a change over without a restart.
#   scripts: { entry.lua: "function on_message(msg) … end" }
scripts: {}

# The way in for clients: the ports of `config.servers`. Back ends use the Service NAME-api, which stays within the cluster.
service:
  type: ClusterIP
  annotations: {}

# One process uses one core. Memory: about 4 KB per idle connection, plus the VMs (lua.memoryLimitMb) and queues to peers.
resources:
  requests: { cpu: "1", memory: 512Mi }
  limits: { memory: 1Gi }

# Anything else that a pod's spec may have: nodeSelector, tolerations, imagePullSecrets, priorityClassName … What the chart says itself,
# such as securityContext, is changed by it.
pod: {}
