# One node a machine, with TLS, users and secrets: for servers that others reach. In this folder, once for the whole mesh:
#
#   mkdir -pm 700 secrets && openssl rand -hex 32 > secrets/cluster && openssl rand -hex 32 > secrets/api && touch secrets/previous
#   openssl rand -hex 32 > secrets/tokens   # your backend signs client tokens with this secret
#   openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=localhost -addext subjectAltName=DNS:localhost \
#     -keyout secrets/key.pem -out secrets/cert.pem   # or your own
#   chown -R 1000 secrets
#
# and on each machine: LUMESH_CLUSTER_SEEDS=10.0.0.1:6788,10.0.0.2:6788 LUMESH_CLUSTER_ADVERTISE=10.0.0.1:6788 docker compose -f deploy/compose/secure.yml up --build
# A back end then calls https://…:6789 as user `back-end` with the text in secrets/api.
services:
  node:
    image: lumesh
    build: ../..
    restart: unless-stopped
    stop_grace_period: 30s
    command: ["start", "--config", "/etc/lumesh/lumesh.yaml"]
    environment:
      LUMESH_CLUSTER_SEEDS: ${LUMESH_CLUSTER_SEEDS:-}
      LUMESH_CLUSTER_ADVERTISE: ${LUMESH_CLUSTER_ADVERTISE:-}
    volumes:
      - ./lumesh.yaml:/etc/lumesh/lumesh.yaml:ro
      - ./secrets:/run/secrets/lumesh:ro
      - ../../lua:/app/lua:ro
    ports: ["6788:6788", "6789:6789", "6790:6790"]
    # A node writes to no disk and needs no rights.
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck:
      # The image's own asks over HTTP; here the API speaks TLS, with a certificate that names another host than this one.
      test: ["CMD-SHELL", "NODE_NO_WARNINGS=1 NODE_TLS_REJECT_UNAUTHORIZED=0 node -e \"fetch('https://127.0.0.1:6789/readyz').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))\""]
      # Each look starts a Node.js, which takes 0.2 s of CPU.
      interval: 15s
      timeout: 3s
      start_period: 20s
