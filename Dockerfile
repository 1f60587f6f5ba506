# One image for every node. glibc base: uWebSockets.js has no binaries for musl (Alpine).
FROM node:24-trixie-slim AS build
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY tsconfig.json ./
COPY src ./src
# Nothing that only compilers, debuggers and others' tests read: a quarter of all bytes.
RUN npm run bundle && npm prune --omit=dev --ignore-scripts \
  && find dist node_modules -type f \( -name '*.map' -o -name '*.ts' -o -name '*.[cm]ts' -o -path '*/hashring/tests/*' \) -delete

FROM node:24-trixie-slim
WORKDIR /app
# The C library gives back what it frees in pieces of 128 KB and more. By itself it would soon keep most of it (docs/sizing.md).
ENV NODE_ENV=production MALLOC_MMAP_THRESHOLD_=131072
COPY --from=build /app/node_modules ./node_modules
COPY --from=build /app/dist ./dist
COPY --from=build /app/src/console/assets ./src/console/assets
COPY --from=build /app/src/scripting/lua ./src/scripting/lua
COPY --from=build /app/src/scripting/wasm ./src/scripting/wasm
COPY package.json ./
COPY proto ./proto
COPY lua ./lua
# Peers 6788, API and console 6789, gRPC API 6787, Redis door 6786, clients 6790, those of Centrifugo 6791.
EXPOSE 6786 6787 6788 6789 6790 6791
USER 1000:1000
# In bash: a Node.js that asks every five seconds would take 3 to 4 % of a core, which is more than an idle node does.
HEALTHCHECK --interval=5s --timeout=3s --start-period=20s CMD ["bash", "-c", \
  "exec 3<>/dev/tcp/127.0.0.1/6789 && printf 'GET /readyz HTTP/1.1\\r\\nHost: localhost\\r\\n\\r\\n' >&3 && read -r _ status _ <&3 && [ \"$status\" = 200 ]"]
# New objects take up to 24 MB, not the 192 that V8 allows itself on a large machine (docs/sizing.md).
ENTRYPOINT ["node", "--max-semi-space-size=8", "dist/main.js"]
CMD ["start"]
