servers:
  - port: 6790
    protocol: centrifuge

clients:
  token:
    # The backend signs tokens with this secret. In production, load it from a file or a secret store.
    hmacSecret: only-for-this-example-0123456789abcdef
  subscribe: ["team:{claims.team}"]
  publish: []

# The data directory keeps the messages, their idempotency keys and the revocations through a restart.
storage:
  directory: ./data
  bootstrap: 1

# A page that has missed more than this history loads its state from the database again.
history:
  - { channels: ["team:*"], durable: true, size: 1000, ttlSeconds: 3600 }
