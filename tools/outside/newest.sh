#!/usr/bin/env bash
# Checks both remedies of docs/versions.md for the newest raft and memberlist, by builds in a module that ringcore new
# has written. It needs the network, and `make release-check` runs it.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export GOWORK=off CGO_ENABLED=0
hashicorp=github.com/hashicorp

go run -C "$root" ./cmd/ringcore new "$work/shop" --source "$root" >/dev/null
cd "$work/shop"
cp go.mod go.sum "$work"

# builds_after ARGUMENT...: after go get with these, the packages that import raft and memberlist build. The module
# then gets its first go.mod back.
builds_after() {
	go get "$@"
	go build -mod=mod github.com/ringcore/ringcore/{metadata,dataplane}
	echo "builds after go get $*"
	cp "$work/go.mod" "$work/go.sum" .
}

builds_after $hashicorp/raft@latest
builds_after $hashicorp/memberlist@latest
builds_after -u $hashicorp/raft $hashicorp/memberlist $hashicorp/raft-boltdb/v2 # not ./...: no proxy has this checkout

go mod edit -dropreplace $hashicorp/go-metrics
builds_after $hashicorp/raft@latest $hashicorp/memberlist@latest $hashicorp/raft-boltdb/v2@v2.3.0
