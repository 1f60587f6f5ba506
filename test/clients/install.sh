#!/bin/sh
# Installs the programs under which the backend clients are tested. The npm packages go to node_modules/.cache.
set -e
cd "$(dirname "$0")/../.."
npm install --prefix node_modules/.cache/runtimes --no-audit --no-fund --save-exact \
  @yarnpkg/cli-dist@4.19.0 bun@1.5.0 deno@2.9.6 jest@30.5.2 pnpm@10.34.10 workerd@1.20261211.1 \
  next@14.2.35 react@18.3.1 react-dom@18.3.1
python3 -m pip install -q --disable-pip-version-check \
  aiohttp==3.14.5 certifi==2026.5.20 urllib3==2.7.0 httpx==0.28.1 pydantic==2.13.4 trio==0.22.2 \
  mypy==2.5.0 pytest==9.2.0 ruff==0.17.8 vcrpy==10.0.0 \
  asgiref==3.14.0 celery==5.7.0 django==5.2.20 flask==3.1.3 gevent==26.9.0 gunicorn==27.0.1 uvicorn==0.58.0
# niquests replaces the urllib3 of its environment with a fork, so it gets its own.
python3 -m venv --system-site-packages --without-pip node_modules/.cache/niquests
node_modules/.cache/niquests/bin/python -m pip install -q --disable-pip-version-check --ignore-installed \
  niquests==3.21.6 urllib3-future==2.26.900 urllib3==2.7.0
# The tests write no bytecode, so each of their processes would compile the client again.
python3 -m compileall -q --invalidation-mode checked-hash clients/python/src
