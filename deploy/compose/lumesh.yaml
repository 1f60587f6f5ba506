# Configuration for secure.yml. The API and the client listener use TLS, and every port requires authentication.
cluster:
  bind: "::" # all IPv6 and IPv4 addresses
  secretFile: /run/secrets/lumesh/cluster
  previousSecretFile: /run/secrets/lumesh/previous # empty except during secret rotation (docs/rotation.md)
api:
  bind: "::"
  tls: { cert: /run/secrets/lumesh/cert.pem, key: /run/secrets/lumesh/key.pem }
access:
  metrics: users
  health: open
  users:
    - { username: back-end, passwordFile: /run/secrets/lumesh/api, roles: [publish, consume, sessions] }
    - { username: admin, passwordFile: /run/secrets/lumesh/admin, roles: [read, write] }
    - { username: metrics, passwordFile: /run/secrets/lumesh/metrics, roles: [metrics] }
# Durable channels need a data directory on every host (docs/durability.md).
# storage: { directory: /var/lib/lumesh }
# These rules apply to every listener below. Clients need a token, and may subscribe to news and to their own channel.
clients:
  token: { hmacSecretFile: /run/secrets/lumesh/tokens }
  subscribe: ["news.*", "user:{user}"]
servers:
  - port: 6790
    bind: "::"
    centrifuge: true # Serves centrifuge-js at wss://HOST:6790/connection/websocket.
    tls: { cert: /run/secrets/lumesh/cert.pem, key: /run/secrets/lumesh/key.pem }
