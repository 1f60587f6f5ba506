# yaml-language-server: $schema=.lumesh/lumesh.schema.json
#
# Git ignores secrets/ and .lumesh/. In a new clone, run `npm install && npx lumesh init .` to create them again.
servers:
  - port: 6790
    entry: lua/entry.websocket.lua

clients:
  token:
    # Clients need a token that is signed with this secret. `npx lumesh token --sub ann` prints one.
    hmacSecretFile: secrets/token
  subscribe: ["room.*"]
  # Only the script may publish for clients, because it sets `from`. On a listener with a bundled script, this rule would
  # let a client write any `from` itself.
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
