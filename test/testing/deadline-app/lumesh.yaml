servers:
  - { port: 6790, entry: app.lua }
history:
  - { channels: [deadlines], map: {} }
lua: { dialect: lua54 }
