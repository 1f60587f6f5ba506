api:
  maxBodyBytes: 8MiB # Kafka accepts records of 1 MiB by default, which can be six times as large in JSON.

storage:
  directory: ./data
  bootstrap: 1 # Use 3 for a cluster.

# A message's idempotency key is remembered for as long as the message is in the history. Retain more than a relay
# could ever read again.
history:
  - channels: ["order:*"]
    size: 10000
    ttlSeconds: 604800
    durable: true
