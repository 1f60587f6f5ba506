servers:
  - port: 6790
clients:
  token:
    hmacSecret: only-for-this-example-0123456789abcdef
  subscribe: ["user:{user}", "chat:*"]
  publish: ["chat:*"]
storage:
  directory: ./data
history:
  # A room refuses new messages rather than drop one that is not archived yet.
  - channels: ["chat:*"]
    durable: true
    size: 1000
    ttlSeconds: 7d
    whenFull: refuse
    forward: [{ to: archive }]
  - channels: ["user:*"]
    durable: true
    size: 1000
    ttlSeconds: 7d
    forward: [{ to: push, unacknowledgedSeconds: 10 }]
  - { channels: ["push*", "archive*"], durable: true, size: 1000000, ttlSeconds: 7d }
consumers:
  maxAttempts: 10
  webhooks:
    - { channel: archive, consumer: archiver, url: "http://127.0.0.1:8080/archive", secret: example-webhook-secret }
    - { channel: push, consumer: notifier, url: "http://127.0.0.1:8080/push", secret: example-webhook-secret }
