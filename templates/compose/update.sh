#!/bin/sh
# Deploys a change without an outage. No container is replaced unless the new configuration is valid and the new backend
# starts. Arguments select the services to replace, as in `sh update.sh backend`.
set -eu
cd "$(dirname "$0")"

refuse() {
  echo "Nothing was replaced, because $1" >&2
  exit 1
}

docker compose build || refuse 'the build failed.'
docker compose run --rm --no-deps -T node-1 config check ||
  refuse 'the nodes cannot start with this configuration. If a secret is missing, run: npx lumesh compose'

# The proxy sends no requests to this container.
trial=$(docker compose run --detach --no-deps backend)
trap 'docker rm --force "$trial" >/dev/null 2>&1 || true' EXIT
trap 'exit 1' INT TERM
state() { docker inspect --format '{{.State.Status}} {{with .State.Health}}{{.Status}}{{end}}' "$trial"; }
is_healthy() {
  while [ "$(state)" = 'running starting' ]; do sleep 1; done
  # The backend of an image without a HEALTHCHECK must answer a request instead.
  probe="http.get('http://127.0.0.1:3000', { signal: AbortSignal.timeout(5000) }, (r) => process.exit(r.statusCode < 500 ? 0 : 1))"
  deadline=$(($(date +%s) + 60))
  while [ "$(state)" = 'running ' ] && [ "$(date +%s)" -lt "$deadline" ]; do
    docker exec "$trial" node -e "$probe" >/dev/null 2>&1 && return
    sleep 1
  done
  [ "$(state)" = 'running healthy' ]
}
if ! is_healthy; then
  docker logs --tail 30 "$trial" >&2
  refuse 'the new backend did not pass its health check.'
fi
docker stop "$trial" >/dev/null

[ $# -gt 0 ] || set -- $(docker compose config --services | grep '^node-' | sort) backend
for service in "$@"; do
  docker compose up --wait --no-deps "$service"
done
