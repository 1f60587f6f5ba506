servers:
  - port: 6790
    protocol: websocket
    entry: lua/entry.lua

clients:
  token:
    # The backend signs tokens with this secret. In production, load it from a file or a secret store.
    hmacSecret: only-for-this-example-0123456789abcdef
    issuer: exchange
  # {user} never matches a guest.
  subscribe: ["ticker:*", "orders:{user}"]
  # Each price replaces the one before it. A client gets at most 10 prices of a symbol per second, and fewer on a slow link.
  latestOnly:
    - { channels: ["ticker:*"], intervalMs: 100 }

# The stored price is the first message of each subscription.
history:
  - { channels: ["ticker:*"], size: 1, ttlSeconds: 86400 }
