# What soak.sh, bench.sh and compat.sh share. Each defines its jobs as functions job-NAME, with a description after
# "##" on the function's first line, and ends with `choose`.
set -euo pipefail
script=$(cd "$(dirname "$0")" && pwd)/$(basename "$0")
cd "$(dirname "$script")/../.."
export CGO_ENABLED=0
GO=${GO:-go}
releases=(a404b12 30fa2c8 773a523 7569c43 9e350f8 50c76de ae328d3 7ba8e53 188b89b)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The settings that tests read; see internal/testkit/testenv. Programs that a test needs are built into its directory.
export RINGCORE_TEST_ROUNDS=${ROUNDS:-} RINGCORE_TEST_COUNT=${COUNT:-} RINGCORE_TEST_LENGTH=${LENGTH:-}
export RINGCORE_TEST_ONLY=${ONLY:-} RINGCORE_TEST_SOFT=${SOFT:-} RINGCORE_TEST_PROGRAMS=$work/programs
mkdir "$RINGCORE_TEST_PROGRAMS"
if [ -n "${DIR:-}" ]; then
	mkdir -p "$DIR"
	export TMPDIR=$DIR
fi

# choose TARGET [NAME] runs the job of that name, or lists the jobs.
choose() {
	local target=$1 name=${2:-}
	if [ -z "$name" ]; then
		list "$target"
	elif declare -F "job-$name" >/dev/null; then
		"job-$name"
	else
		echo "make $target has no job \"$name\". Choose one of these:" >&2
		list "$target" >&2
		exit 2
	fi
}

list() {
	awk -v target="$1" -F '\\(\\) .*## ' '/^job-/ { printf "  make %s NAME=%-13s %s\n", target, substr($1, 5), $2 }' "$script"
	sed -n 's/^#> \{0,1\}//p' "$script"
}

# tests PATTERN PACKAGE... runs the tests whose whole name matches, without a time limit. TESTFLAGS adds flags.
tests() {
	# shellcheck disable=SC2086 # TESTFLAGS is a list
	"$GO" test -vet=off -count=1 -timeout 0 -v -run "^$1\$" ${TESTFLAGS:-} "${@:2}"
}

# on-loopback COMMAND... runs a command, and the servers that it starts, in a network namespace that has only loopback.
on-loopback() {
	local namespace=(unshare --net)
	command -v ip >/dev/null || { echo "install iproute2: its ip sets the namespace up" >&2 && exit 1; }
	[ "$(id -u)" = 0 ] || namespace+=(--map-root-user)
	"${namespace[@]}" sh -c 'ip link set lo up && exec "$@"' sh "$@"
}

# isolated FLAG... runs tests of cli/e2e in such a namespace.
isolated() {
	"$GO" test -vet=off -c -o "$work/test" ./cli/e2e
	(cd cli/e2e && on-loopback "$work/test" -test.v "$@")
}

# checkout COMMIT unpacks that commit into $work/COMMIT. In a copy without the history it says so, and fails.
checkout() {
	if git cat-file -e "$1^{commit}" 2>/dev/null; then
		mkdir -p "$work/$1"
		git archive "$1" | tar -x -C "$work/$1"
	elif [ "$(git rev-parse --is-shallow-repository 2>/dev/null)" = false ]; then
		echo "there is no commit $1" >&2
		exit 1
	else
		echo "SKIP $1: this copy lacks the history with that commit: git fetch --unshallow"
		return 1
	fi
}

# copy-into COMMIT FOLDER puts a folder of this tree into a checkout, in place of the checkout's own.
copy-into() {
	rm -rf "${work:?}/$1/$2"
	mkdir -p "$work/$1/$2"
	cp -R "$2/." "$work/$1/$2"
}

# build-older COMMIT PROGRAM [FLAG...] builds cmd/PROGRAM of a checkout as PROGRAM-COMMIT, for the tests.
build-older() { "$GO" build -C "$work/$1" -trimpath -ldflags=-s "${@:3}" -o "$RINGCORE_TEST_PROGRAMS/$2-$1" "./cmd/$2"; }

# build-lots builds the node with the services of internal/testkit/lots, for the tests.
build-lots() { "$GO" build -o "$RINGCORE_TEST_PROGRAMS/lots" ./tools/bench/lots; }

# build-released-lots builds the same services on the last release, or on the commit FROM.
build-released-lots() {
	local release=${FROM:-${releases[${#releases[@]} - 1]}}
	checkout "$release"
	copy-into "$release" internal/testkit/lots
	copy-into "$release" tools/bench/lots
	"$GO" build -C "$work/$release" -trimpath -tags released -o "$RINGCORE_TEST_PROGRAMS/released-lots" ./tools/bench/lots
}
