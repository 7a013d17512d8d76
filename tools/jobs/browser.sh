#!/usr/bin/env bash
# make browser: tests the console and the chat example with Chromium and axe-core, the accessibility checker. It installs them if it
# can. CHROMIUM names another browser. SHOTS=1 takes screenshots instead.
set -euo pipefail
cd "$(dirname "$0")/../.."
programs=$(mktemp -d)
trap 'rm -rf "$programs"' EXIT

find_chromium() { command -v "${CHROMIUM:-chromium}" chromium-browser google-chrome | head -1; }

if [ -z "$(find_chromium)" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
	{ apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends chromium; } >/dev/null 2>&1 || true
fi
if [ -z "$(find_chromium)" ]; then
	echo "there is no Chromium and it cannot be installed: install it, or name a browser in CHROMIUM" >&2
	exit 1
fi
# A script, not a link: some browsers find their files by the path that they were started with.
printf '#!/bin/sh\nexec "%s" "$@"\n' "$(find_chromium)" >"$programs/chromium"
chmod +x "$programs/chromium"

axe_version=4.14.2
axe_dir=${XDG_CACHE_HOME:-$HOME/.cache}/ringcore-ci/axe-$axe_version
axe=$axe_dir/node_modules/axe-core/axe.min.js
if [ -f "$axe" ] || npm install --prefix "$axe_dir" --no-audit --no-fund --ignore-scripts \
	--fetch-retries=0 --fetch-timeout=30000 "axe-core@$axe_version" >&2; then
	ln -s "$axe" "$programs/axe.min.js"
else
	echo "SKIP the console's accessibility: npm cannot install axe-core"
fi

tests='^Test(Console(Drains.*|Login|Mounted.*|Service|Key|Limits|LongTask|Runs|Schedule|Warnings|Workers|Workflow.*)?|ChatPage)$'
[ -z "${SHOTS:-}" ] || tests='^TestScreenshots$'
# shellcheck disable=SC2086 # TESTFLAGS is a list
RINGCORE_TEST_PROGRAMS=$programs RINGCORE_TEST_UPDATE=${SHOTS:-} CGO_ENABLED=0 \
	"${GO:-go}" test -vet=off -count=1 -timeout 30m -run "$tests" -v ${TESTFLAGS:-} ./admin/console/
