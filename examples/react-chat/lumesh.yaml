servers:
  - port: 6790
    centrifuge: true

clients:
  token:
    # The backend signs tokens with this secret. In production, load it from a file or a secret store.
    hmacSecret: only-for-this-example-0123456789abcdef
  subscribe: ["chat:*"]
  # Only the backend publishes, so it decides the sender of every message.
  publish: []
  maxConnectionsPerUser: 20

history:
  - channels: ["chat:*"]
    size: 50
    ttlSeconds: 1h
    presence: true
