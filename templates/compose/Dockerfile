# The images contain no secrets. The application's secrets/ directory is a link to those that Compose mounts.

# Build this base image in a clone of the lumesh repository: `docker build -t lumesh .`
FROM lumesh AS node
USER root
WORKDIR /srv/app
RUN ln -s /run/secrets secrets
COPY --chown=1000 lumesh.yaml ./
COPY --chown=1000 lua ./lua
USER 1000:1000

FROM node:24-trixie-slim AS backend
WORKDIR /srv/app
RUN ln -s /run/secrets secrets
COPY --chown=1000 *.mjs ./
COPY --chown=1000 public ./public
USER 1000:1000
CMD ["node", "backend.mjs"]

FROM caddy:2 AS proxy
COPY deploy/Caddyfile /etc/caddy/Caddyfile
