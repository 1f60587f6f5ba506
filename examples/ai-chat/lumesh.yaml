storage:
  directory: data
  # This example runs one node. Remove this line in a cluster.
  bootstrap: 1

# In production, load both secrets from a file or a secret store.
access:
  users:
    - { username: backend, password: only-for-this-example }
clients:
  token:
    hmacSecret: only-for-this-example-0123456789abcdef

# An answer is deleted after a day without a read or write.
streams:
  defaultTtlSeconds: 1d

servers:
  - port: 4437
    bind: 127.0.0.1
    protocol: durable-streams
    # A user can read only their own answers, and only the backend can write.
    read: ["answers/{user}/*"]
    # Close the stream of an answer whose backend has died, so that the page stops waiting.
    idleCloseSeconds: 15
