servers:
  - { port: 6790, entry: app.lua }
  - { port: 6791, protocol: centrifuge }
  - { port: 6792, protocol: tcp }
  - { port: 6793 }
clients:
  token: { hmacSecretFile: missing.txt, issuer: shop, audience: chat, userClaim: uid }
  subscribe: ["*"]
history:
  - { channels: ["room.*"], presence: true }
