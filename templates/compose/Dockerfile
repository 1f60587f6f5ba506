# The images contain no secrets. The application's secrets/ directory is a link to those that Compose mounts.
# Compose also mounts lua/.

# Build this base image in a clone of the lumesh repository: `docker build -t lumesh .`
FROM lumesh AS node
USER root
WORKDIR /srv/app
RUN ln -s /run/secrets secrets
COPY --chown=1000 lumesh.yaml ./
USER 1000:1000

FROM node:26-trixie-slim AS packages
WORKDIR /srv/app
COPY . .
# npm rejects a lockfile whose links lead above the root directory, as the link to a clone of lumesh can.
RUN [ ! -f package-lock.json ] || node -e "const lock = require('./package-lock.json'); \
  for (const [path, { link, resolved }] of Object.entries(lock.packages ?? {})) \
    if (path.startsWith('../') || (link && resolved.startsWith('../'))) delete lock.packages[path]; \
  fs.writeFileSync('package-lock.json', JSON.stringify(lock));"
# The backend does not need the server. The other packages keep their versions from package-lock.json. `npm ls` fails if a
# dependency is a link to a directory outside the application, and .npmrc may contain a token.
RUN if [ -f package.json ]; then \
    npm pkg delete dependencies.lumesh devDependencies && npm install --omit=dev --no-audit --no-fund && npm ls --omit=dev; \
  fi && rm -rf .npmrc deploy lua lumesh.yaml

FROM node:26-trixie-slim AS backend
WORKDIR /srv/app
ENV NODE_ENV=production
RUN ln -s /run/secrets secrets
COPY --from=packages --chown=1000 /srv/app ./
USER 1000:1000
# Any status below 500 passes, so that the page can require a login.
HEALTHCHECK --interval=5s --timeout=5s --start-period=1m \
  CMD ["node", "-e", "http.get('http://127.0.0.1:3000', ({ statusCode }) => process.exit(statusCode < 500 ? 0 : 1))"]
CMD ["node", "backend.mjs"]

FROM caddy:2 AS proxy
COPY deploy/Caddyfile /etc/caddy/Caddyfile
