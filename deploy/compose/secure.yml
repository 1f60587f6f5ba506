# Runs one node per host with TLS and authentication. Create the secrets in this folder, once for the whole cluster:
#
#   mkdir -pm 700 secrets && openssl rand -hex 32 > secrets/cluster && openssl rand -hex 32 > secrets/api && touch secrets/previous
#   openssl rand -hex 32 > secrets/admin && openssl rand -hex 32 > secrets/metrics
#   openssl rand -hex 32 > secrets/tokens   # your backend signs client tokens with this secret
#   openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=localhost -addext subjectAltName=DNS:localhost \
#     -keyout secrets/key.pem -out secrets/cert.pem   # or use your own certificate
#   chown -R 1000 secrets
#
# Git and `npm pack` ignore that folder. Copy it to each host and start its node:
#
#   LUMESH_CLUSTER_SEEDS=10.0.0.1:6788,10.0.0.2:6788 LUMESH_CLUSTER_ADVERTISE=10.0.0.1:6788 \
#     docker compose -f deploy/compose/secure.yml up --build
#
# Backends call https://HOST:6789 as the user `back-end`, with the password in secrets/api. The console and the command
# line log in as `admin`, and Prometheus as `metrics`.
services:
  node:
    image: lumesh
    build: ../..
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 80s
    logging: { driver: local } # rotates the logs
    command: ["start", "--config", "/etc/lumesh/lumesh.yaml"]
    environment:
      LUMESH_CLUSTER_SEEDS: ${LUMESH_CLUSTER_SEEDS:-}
      LUMESH_CLUSTER_ADVERTISE: ${LUMESH_CLUSTER_ADVERTISE:-}
    volumes:
      # A mount of lumesh.yaml alone would keep showing the old file after an editor has replaced it.
      - ./:/etc/lumesh:ro
      - ./secrets:/run/secrets/lumesh:ro
      - ../../lua:/app/lua:ro
      - data:/var/lib/lumesh # used if lumesh.yaml sets storage.directory
    ports: ["6788:6788", "6789:6789", "6790:6790"]
    # A node writes only to its data volume and needs no privileges.
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  data: {}
