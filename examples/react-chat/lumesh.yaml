servers:
  - port: 6790
    centrifuge: true

clients:
  token:
    # The backend signs tokens with this secret. In production, load it from a file or a secret store.
    hmacSecret: only-for-this-example-0123456789abcdef
  subscribe: ["chat:{claims.rooms}", "online:{claims.rooms}"]
  # Only the backend publishes, so it decides the sender of every message.
  publish: []
  maxConnectionsPerUser: 20

storage:
  directory: ./data

history:
  # The messages of a room, without a time limit.
  - { channels: ["chat:*"], durable: true, size: 1000000, ttlSeconds: 0 }
  # The users who have a room open.
  - { channels: ["online:*"], size: 0, presence: true }
  # The rooms of each user, and the owner of each room. Only the backend reads them.
  - { channels: ["rooms:*", owners], durable: true, map: {} }
