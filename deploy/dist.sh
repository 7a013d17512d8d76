#!/usr/bin/env bash
# Builds the archives of a release: `make dist`, or some of them: `make dist PLATFORMS=linux/amd64`. The same commit and
# the same Go give the same bytes.
set -euo pipefail
cd "$(dirname "$0")/.."

version=${VERSION:-$(git describe --tags --always --dirty)}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tar=$(command -v gtar || echo tar)
[[ $("$tar" --version) == *GNU* ]] || { echo "make dist needs GNU tar; on macOS: brew install gnu-tar" >&2 && exit 1; }

IFS=", " read -ra platforms <<<"${PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}"
for platform in "${platforms[@]}"; do
	began=$SECONDS
	name=ringcore_${version}_${platform/\//_}
	mkdir -p "$work/$name"
	VERSION=$version deploy/build.sh "$platform" "$work/$name/ringcore"
	cp LICENSE deploy/*.service "$work/$name"
	cp deploy/archive.md "$work/$name/README.md"
	"$tar" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX -C "$work" -cf - "$name" | gzip -n >"$work/$name.tar.gz"
	echo "$platform: dist/$name.tar.gz, $((SECONDS - began)) s" >&2
done
mkdir -p dist
rm -f dist/ringcore_*.tar.gz
mv "$work"/*.tar.gz dist
(cd dist && sha256sum ringcore_*.tar.gz >SHA256SUMS && cat SHA256SUMS)
