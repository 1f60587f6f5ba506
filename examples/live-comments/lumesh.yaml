clients:
  token:
    # The backend signs tokens with this secret. In production, load it from a file or a secret store.
    hmacSecret: only-for-this-example-0123456789abcdef
  # Only a user whose token has the video in its claim "hosts" can start a poll.
  publish: ["poll:{claims.hosts}"]

servers:
  - port: 6790
    protocol: websocket
    entry: lua/entry.lua
    maxPayloadBytes: 4096
    options:
      - { name: backend, value: "http://127.0.0.1:8080" }
      - { name: path, value: / }

storage:
  directory: ./data
  bootstrap: 1

history:
  - { channels: ["poll:*"], durable: true, size: 10, ttlSeconds: 86400 }
  - { channels: ["ballots:*", "deadlines:*"], durable: true, map: {} }
