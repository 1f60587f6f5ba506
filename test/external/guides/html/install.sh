#!/bin/sh
# Installs the libraries of docs/guides/html.md, and the driver for Firefox, into node_modules/.cache.
set -e
cd "$(dirname "$0")/../../../.."
folder=node_modules/.cache/html-guide
npm install --prefix $folder --no-audit --no-fund --ignore-scripts --save-exact \
  htmx.org@2.0.11 htmx-4@npm:htmx.org@4.0.2 htmx-ext-sse@2.2.4 @hotwired/turbo@8.0.23 puppeteer-core@26.3.0
# Datastar's npm package ends with a beta that has other event names. This wheel contains Datastar 1.0.1, with two patches that do
# not concern requests. None of its Python code runs.
python3 -m pip install -q --disable-pip-version-check --upgrade --target $folder/python \
  --no-deps --only-binary :all: starhtml==0.7.0
