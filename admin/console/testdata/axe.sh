#!/usr/bin/env bash
# Prints the path of axe-core, the accessibility checker, after installing it into the user's cache.
set -euo pipefail
version=4.14.1
dir=${XDG_CACHE_HOME:-$HOME/.cache}/ringcore-ci/axe-$version
file=$dir/node_modules/axe-core/axe.min.js
if [ -f "$file" ] || npm install --prefix "$dir" --no-audit --no-fund --ignore-scripts \
	--fetch-retries=0 --fetch-timeout=30000 "axe-core@$version" >&2; then
	echo "$file"
else
	echo "axe-core cannot be installed with npm: accessibility is not checked" >&2
fi
