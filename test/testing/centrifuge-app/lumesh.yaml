servers:
  - { port: 6790 }
  - { port: 6791, centrifuge: true, centrifugeEntry: app.lua, origins: ["https://shop.example"] }
clients:
  token: { hmacSecretFile: missing.txt }
  subscribe: [room, board]
  publish: [room]
history:
  - { channels: [room], presence: true }
  - { channels: [board], map: { clients: [set, remove] } }
lua: { dialect: lua54 }
