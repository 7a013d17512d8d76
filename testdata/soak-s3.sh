#!/usr/bin/env bash
# `make soak-s3`: backups, an archive and a standby against a real S3 server, SeaweedFS. The script installs it from
# conda-forge unless weed is on the PATH. The test starts it, in a network namespace that has only loopback.
set -euo pipefail
cd "$(dirname "$0")/.."

installed=${XDG_CACHE_HOME:-$HOME/.cache}/ringcore-ci/seaweedfs
if ! weed=$(PATH=$PATH:$installed/bin command -v weed); then
	command -v micromamba >/dev/null || { echo "install SeaweedFS's weed, or micromamba, which then installs it" >&2 && exit 1; }
	micromamba create --yes --quiet --prefix "$installed" --override-channels --channel conda-forge seaweedfs
	weed=$installed/bin/weed
fi
command -v ip >/dev/null || { echo "install iproute2: its ip sets the namespace up" >&2 && exit 1; }

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
CGO_ENABLED=0 "${GO:-go}" test -vet=off -c -o "$dir/test" ./cmd/ringcore/
namespace=(unshare --net)
[ "$(id -u)" = 0 ] || namespace+=(--map-root-user)
cd cmd/ringcore
RINGCORE_WEED=$weed "${namespace[@]}" sh -c 'ip link set lo up && exec "$@"' sh \
	"$dir/test" -test.v -test.timeout 20m -test.count "${ROUNDS:-1}" -test.run "^TestSoakSite\$/${ONLY:-}"
