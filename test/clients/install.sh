#!/bin/sh
# Installs Bun, Deno and pnpm from their makers' npm packages into node_modules/.cache, and the tools for the Python client.
set -e
cd "$(dirname "$0")/../.."
npm install --prefix node_modules/.cache/runtimes --no-audit --no-fund bun@1 deno@2 pnpm@10.34.10
python3 -m pip install -q --disable-pip-version-check httpx flask mypy 'ruff==0.17.*'
