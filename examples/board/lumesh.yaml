servers:
  - port: 6790
    centrifuge: true

# Anyone who reaches the listener can join. In production, set clients.token.
clients:
  subscribe: ["board:*", "cursor:*"]
  publishesPerSecond: 100

history:
  # Every subscriber can change every note. Add `durable: true` and `storage` to keep the notes on disk.
  - channels: ["board:*"]
    size: 1000
    map: { clients: [set, remove], maxKeys: 200 }
  # A client can write only the key that equals its client ID, and the key is removed when the client leaves.
  - channels: ["cursor:*"]
    size: 100
    map: { clients: [set], clientKey: client, removeOnLeave: true, keyTtlSeconds: 30 }
