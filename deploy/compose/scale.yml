# Runs any number of nodes. You can change the number while they run:
#
#   docker compose -f deploy/compose/scale.yml up --build --scale node=5
#
# Each node takes the next free host ports: 6790 to 6809 for clients and 6900 to 6919 for the API. `docker compose ps`
# lists them.
#
# These nodes cannot have durable channels, because Compose gives all containers of a service the same named volume. Use
# ../../docker-compose.yml for those.
services:
  node:
    image: lumesh
    build: ../..
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 80s
    logging: { driver: local } # rotates the logs
    volumes:
      - ../../lua:/app/lua:ro
    environment:
      # The ports are published only on the host's loopback interface, so clients and backends need no login.
      LUMESH_CLIENTS_INSECURE: "true"
      LUMESH_API_INSECURE: "true"
      LUMESH_SERVERS_0_BIND: "::" # all IPv6 and IPv4 addresses
      LUMESH_SERVERS_1_BIND: "::"
      LUMESH_CLUSTER_BIND: "::"
      LUMESH_CLUSTER_SEEDS: node:6788 # the service name resolves to all of its containers
      LUMESH_CLUSTER_SECRET: ${LUMESH_CLUSTER_SECRET:-only for trying it out}
      LUMESH_API_BIND: "::"
      LUMESH_API_HOSTS: node # the host name that other containers use: http://node:6789
    ports:
      - "127.0.0.1:6790-6809:6790"
      - "127.0.0.1:6900-6919:6789"
