#!/bin/sh
# Installs the packages of the Durable Streams tests and of the AI chat example into node_modules/.cache. They are too
# large for the project's own package.json.
set -e
cd "$(dirname "$0")/../../../.."
install() {
  mkdir -p "node_modules/.cache/$2"
  cp "$1" "node_modules/.cache/$2/package.json"
  npm install --prefix "node_modules/.cache/$2" --no-audit --no-fund --ignore-scripts $3
}
# npm 10 crashes when it resolves the peer dependencies of Vite 8, so packages.json lists the one peer that is needed.
install test/external/adapters/durable-streams/packages.json durable-streams --legacy-peer-deps
install examples/ai-chat/package.json ai-chat
