#!/usr/bin/env bash
# make soak-resize: builds the Go clients of the releases, and runs TestSoakResize with them. A clone without their
# commits runs it without.
set -euo pipefail
cd "$(dirname "$0")/.."
export CGO_ENABLED=0
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
for release in a404b12 30fa2c8; do
	if ! git rev-parse --quiet --verify "$release^{commit}" >/dev/null 2>&1; then
		echo "SKIP the client of $release: this copy lacks its commit: git fetch --unshallow"
		continue
	fi
	mkdir -p "$dir/src-$release"
	git archive "$release" | tar -x -C "$dir/src-$release"
	go build -C "$dir/src-$release" -trimpath -o "$dir/ringcore-$release" ./cmd/ringcore
	if [ -f "$dir/src-$release/client/watch.go" ]; then
		cp -r testdata/older/transactor "$dir/src-$release/cmd/"
		go build -C "$dir/src-$release" -trimpath -o "$dir/transactor-$release" ./cmd/transactor
	fi
done
RINGCORE_OLDER_CLIENTS=$dir go test -vet=off -count=1 -timeout 0 -run '^TestSoakResize$' -v ./cmd/ringcore/
