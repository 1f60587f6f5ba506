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
while [ "$(state)" = 'running starting' ]; do sleep 1; done
if [ "$(state)" != 'running healthy' ]; then
  docker logs --tail 30 "$trial" >&2
  refuse 'the new backend did not pass the HEALTHCHECK of its image.'
fi
docker stop "$trial" >/dev/null

[ $# -gt 0 ] || set -- $(docker compose config --services | grep '^node-' | sort) backend
for service in "$@"; do
  docker compose up --wait --no-deps "$service"
done
