servers:
  - port: 6790
    protocol: socket
    entry: lua/entry.lua
    idleTimeoutSeconds: 120
    options:
      - { name: backend, value: "http://127.0.0.1:8080" }
      # Device keys are derived from this secret. In production, load it from a file or a secret store.
      - { name: device_secret, value: "only-for-this-example" }
