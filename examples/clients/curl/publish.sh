#!/usr/bin/env bash
# Publishes over HTTP with curl. Usage: publish.sh API_URL CHANNEL TEXT
set -euo pipefail
api=$1 channel=$2 text=$3

# Quotes a JSON string by escaping backslashes, quotes and line breaks.
quote() {
  local s=${1//\\/\\\\}
  s=${s//\"/\\\"}
  printf '"%s"' "${s//$'\n'/\\n}"
}

auth=()
[ -n "${LUMESH_USER:-}" ] && auth=(--user "$LUMESH_USER")

response=$(curl --silent --show-error --max-time 10 "${auth[@]}" -H 'content-type: application/json' \
  --data-binary "{\"channel\":$(quote "$channel"),\"data\":$(quote "$text")}" "$api/v2/publish")

# The response looks like {"delivered":3,"failed":0}.
if [[ $response =~ \"delivered\":([0-9]+),\"failed\":([0-9]+) ]]; then
  echo "http: success ${BASH_REMATCH[1]}, fail ${BASH_REMATCH[2]}"
else
  echo "publish failed: $response" >&2
  exit 1
fi
