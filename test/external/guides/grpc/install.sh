#!/bin/sh
# Downloads the Go modules of docs/guides/grpc.md, and installs the plugins of protoc into node_modules/.cache.
set -e
cd "$(dirname "$0")"
go mod download
# These are the settings of test/external/go.ts, so the tests reuse the compiled standard library and protobuf packages.
export CGO_ENABLED=0 GOBIN="$PWD/../../../../node_modules/.cache/protoc-plugins"
go install -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' tool
