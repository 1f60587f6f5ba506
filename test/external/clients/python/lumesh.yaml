# A production configuration. The test helpers replace its ports and data directory.
storage:
  directory: /dev/null/lumesh
history:
  - { channels: ["jobs:*"], durable: true, ttlSeconds: 300, size: 1000 }
  - { channels: ["log:*"], size: 1000 }
  - { channels: ["map:*"], map: { maxKeys: 10 } }
