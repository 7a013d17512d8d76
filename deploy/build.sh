#!/usr/bin/env bash
# Builds the release binary and reports progress: build.sh OS/ARCH FILE, from the top of the checkout.
set -euo pipefail

platform=$1
if ! grep -qxF -- "$platform" <<<"$(go tool dist list)"; then
	echo "unknown platform \"$platform\": write OS/ARCH as Go names them, for example linux/amd64 or darwin/arm64" >&2
	exit 2
fi
# A higher GOGC trades the compiler's memory for time.
export GOOS=${platform%/*} GOARCH=${platform#*/} CGO_ENABLED=0 GOGC=${GOGC:-400}

echo "$platform: building" >&2
total=$(go list -trimpath -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' ./cmd/ringcore | grep -c . || true)
compiled=0 reported=0
go build -v -trimpath -buildvcs=true -ldflags="-s -buildid= -X main.releaseVersion=${VERSION:-}" \
	-o "$2" ./cmd/ringcore 2>&1 | while IFS= read -r line; do
	if [[ $line == *[[:space:]]* ]]; then # a message, not a package's name
		echo "$line"
	elif ((++compiled, SECONDS - reported >= 3)); then
		echo "$platform: package $compiled of $total, $SECONDS s"
		reported=$SECONDS
	fi
done >&2
