# A single node. For a cluster, give each node its own ports and data directory, and set storage.bootstrap to 3.
storage:
  directory: ./data
  bootstrap: 1
history:
  - channels: [jobs, "jobs:dead"]
    size: 1000000
    ttlSeconds: 604800
    durable: true
consumers:
  maxAttempts: 3
servers:
  - port: 6790
clients:
  subscribe: [] # Browsers and apps must not read the jobs.
