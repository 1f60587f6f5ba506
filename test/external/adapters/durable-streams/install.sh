#!/bin/sh
# Installs the packages of the Durable Streams tests and of the AI chat example into node_modules/.cache. They are too
# large for the project's own package.json.
set -e
cd "$(dirname "$0")/../../../.."
install() {
  mkdir -p "node_modules/.cache/$2"
  cp "$1" "node_modules/.cache/$2/package.json"
  npm install --prefix "node_modules/.cache/$2" --no-audit --no-fund --ignore-scripts
}
# packages.json has AI SDK 6, because @durable-streams/aisdk-transport does not accept version 7.
install test/external/adapters/durable-streams/packages.json durable-streams
install examples/ai-chat/package.json ai-chat
