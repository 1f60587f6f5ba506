# yaml-language-server: $schema=.lumesh/lumesh.schema.json
#
# Git ignores secrets/ and .lumesh/. In a new clone, run `npm install && npx lumesh init .` to create them again.
servers:
  - port: 6790
    protocol: centrifuge
    entry: lua/orders.lua
    maxConnections: 10000
    maxSubscriptions: 10

clients:
  token: { hmacSecretFile: secrets/token }
  # Customers can read only their own channels, and cannot publish.
  subscribe: ["orders:{user}", "inbox:{user}"]
  maxConnectionsPerUser: 20

history:
  # A map keeps the latest state of each order. When it is full, the backend removes the oldest finished order.
  - { channels: ["orders:*"], durable: true, map: { maxKeys: 1000 } }
  - { channels: ["inbox:*"], durable: true, size: 1000, ttlSeconds: 7d }

# Remove `bootstrap` before you add a second machine.
storage: { directory: data/node, bootstrap: 1 }

api: { redisEnabled: false }

access:
  metrics: users
  health: open
  users:
    - { username: backend, passwordFile: secrets/backend, roles: [read, publish], channels: ["orders:*", "inbox:*"] }
    # For the console. It can read every channel, so give Prometheus its own user with the role `metrics`.
    # `npx lumesh init .` creates the password of a new user, and `npx lumesh compose` does so for the deployment.
    - { username: monitor, passwordFile: secrets/monitor, roles: [read] }
    # - { username: prometheus, passwordFile: secrets/prometheus, roles: [metrics] }
    # For backups and repairs.
    - { username: operator, passwordFile: secrets/operator, roles: [read, write] }

lua: { dialect: lua54 }
