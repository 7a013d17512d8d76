#!/usr/bin/env bash
# Builds and runs the program of testdata/outside as a user's would be: in a module of its
# own, with this checkout as the ringcore that it requires. `make lint` runs it.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp "$root/testdata/outside/main.go" "$root/go.sum" "$work"
cd "$work"
go mod init example.com/outside 2>/dev/null
go mod edit -require github.com/ringcore/ringcore@v0.0.0 -replace "github.com/ringcore/ringcore=$root"
GOWORK=off GOFLAGS="$(go env GOFLAGS) -mod=mod" go build -ldflags=-s -o outside .
./outside
