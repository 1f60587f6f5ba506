# The base image must use glibc, because uWebSockets.js has no binaries for musl (Alpine).
FROM node:24-trixie-slim AS build
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY tsconfig.json ./
COPY scripts ./scripts
COPY src ./src
# Source maps, type declarations and the tests of dependencies are not needed at run time.
RUN npm run bundle && npm prune --omit=dev --ignore-scripts \
  && find dist node_modules -type f \( -name '*.map' -o -name '*.ts' -o -name '*.[cm]ts' -o -path '*/hashring/tests/*' \) -delete

FROM node:24-trixie-slim
WORKDIR /app
# Makes glibc return freed blocks of 128 KB or more to the operating system instead of retaining them (docs/sizing.md).
ENV NODE_ENV=production MALLOC_MMAP_THRESHOLD_=131072
COPY --from=build /app/node_modules ./node_modules
COPY --from=build /app/dist ./dist
COPY --from=build /app/src/console/assets ./src/console/assets
COPY --from=build /app/src/scripting/lua ./src/scripting/lua
COPY --from=build /app/src/scripting/wasm ./src/scripting/wasm
COPY --from=build /app/src/testing/test-api.lua ./src/testing/test-api.lua
COPY package.json ./
COPY LICENSE ./
COPY bin ./bin
COPY proto ./proto
COPY lua ./lua
COPY templates ./templates
COPY lumesh.schema.json ./lumesh.schema.json
RUN ln -s /app/bin/lumesh.js /usr/local/bin/lumesh
# The mount point for storage.directory (docs/durability.md). A new named volume inherits its owner.
RUN mkdir -p /var/lib/lumesh && chown 1000:1000 /var/lib/lumesh
# Redis 6786, gRPC API 6787, peers 6788, HTTP API and console 6789, clients 6790, Centrifugo clients 6791.
EXPOSE 6786 6787 6788 6789 6790 6791
USER 1000:1000
# The check uses bash, because starting Node.js every five seconds would use more CPU than an idle node does.
HEALTHCHECK --interval=5s --timeout=3s --start-period=20s CMD ["bash", "-c", \
  "exec 3<>/dev/tcp/127.0.0.1/6789 && printf 'GET /readyz HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n' >&3 && read -r _ status _ <&3 && [ \"$status\" = 200 ]"]
# Limits V8's young generation to 24 MB. The default is up to 192 MB on a large machine (docs/sizing.md).
ENTRYPOINT ["node", "--max-semi-space-size=8", "dist/main.js"]
CMD ["start"]
