# A single node. For a cluster, give each node its own ports and data directory, and set storage.bootstrap to 3.
storage:
  directory: ./data
  bootstrap: 1
history:
  - channels: ["user:*"]
    size: 1000
    ttlSeconds: 604800
    durable: true
clients:
  token:
    hmacSecret: only-for-this-example-0123456789abcdef
  subscribe: ["user:{user}"]
servers:
  - port: 6790
