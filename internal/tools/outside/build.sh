#!/usr/bin/env bash
# Builds and runs the module of testdata/outside as a user's would be: in a folder of its
# own, with this checkout as the ringcore that it requires. `make lint` runs it.
set -euo pipefail
root=$(cd "$(dirname "$0")/../../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp "$root"/testdata/outside/{go.mod,main.go} "$work"
cp "$root/go.sum" "$work"
cd "$work"
go mod edit -replace "github.com/ringcore/ringcore=$root"
GOWORK=off GOFLAGS="$(go env GOFLAGS) -mod=mod" go build -o outside .
./outside
