# A single node. To add nodes, give each one its own ports and set cluster.seeds: [127.0.0.1:6788].
servers:
  - port: 6790
    protocol: websocket
    entry: lua/entry.lua
    options:
      - { name: backend, value: "http://127.0.0.1:8080" }
      - { name: path, value: / }

clients:
  subscribe: ["user:{user}"]
