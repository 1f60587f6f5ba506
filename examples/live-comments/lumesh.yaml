servers:
  - { port: 6790, entry: lua/entry.lua, maxPayloadBytes: 4096 }

clients:
  token:
    # The backend signs tokens with this secret. In production, load it from a file or a secret store.
    hmacSecret: only-for-this-example-0123456789abcdef
  subscribe: ["comments:*", "gifts:*", "stats:*", "poll:*"]
  # Only a user whose token has the video in its claim "hosts" can moderate its room and start a poll.
  publish: ["moderation:{claims.hosts}", "poll:{claims.hosts}"]
  latestOnly:
    - { channels: ["stats:*"], intervalMs: 500 }

storage:
  directory: ./data
  bootstrap: 1

history:
  - { channels: ["comments:*"], size: 50, ttlSeconds: 1d }
  - { channels: ["gifts:*", "poll:*"], durable: true, size: 100, ttlSeconds: 1d }
  - { channels: ["commented:*"], map: { keyTtlSeconds: 60 } }
  - { channels: ["moderation:*", "likes:*", "ballots:*", "deadlines:*"], durable: true, map: {} }
