# yaml-language-server: $schema=.lumesh/lumesh.schema.json
#
# Git ignores secrets/ and .lumesh/. In a new clone, run `lumesh init .` to create them again.
servers:
  - port: 6790
    entry: lua/entry.websocket.lua

clients:
  token:
    # Clients need a token that is signed with this secret. `lumesh token --sub ann` prints one.
    hmacSecretFile: secrets/token
  subscribe: ["room.*"]
  publish: ["room.*"]
  publishesPerSecond: 10

history:
  - channels: ["room.*"]
    size: 100
    ttlSeconds: 1h
    # To keep the messages across restarts, uncomment the next line and `storage`.
    # durable: true

# storage: { directory: data, bootstrap: 1 }

lua:
  dialect: lua54
