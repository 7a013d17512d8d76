#!/usr/bin/env bash
# make release-check: what .ci/run leaves for a release. Steps that only wait, or only compile, run beside the others.
set -euo pipefail
cd "$(dirname "$0")/../.."
GO=${GO:-go}

# The flags are those of .ci/run, so that both use the same compiled packages.
GOFLAGS="$("$GO" env GOFLAGS) -trimpath"
export GOFLAGS CGO_ENABLED=0
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# step COMMAND... prints the output of a command in one piece, and notes a failure.
step() {
	local began=$SECONDS result=ok output name
	name="$* ($("$GO" env GOVERSION))"
	if ! output=$("$@" 2>&1); then
		result=FAILED
		echo "$name" >>"$work/failed"
	fi
	printf '=== %s: %s, %d s\n%s\n\n' "$name" $result $((SECONDS - began)) "$output"
}

compat() {
	local name
	for name in "$@"; do
		step make -s compat "NAME=$name"
	done
}

# cross-build SYSTEM PROCESSOR compiles all packages, and links the programs that users get.
cross-build() (
	export GOOS=$1 GOARCH=$2
	local quickly='-gcflags=all=-N -l -dwarf=false'
	"$GO" list -export "$quickly" ./... >/dev/null && "$GO" build "$quickly" -ldflags=-s ./cmd/... ./examples/...
)

# Services are developed on Windows too, and arm has 32 bits. make dist builds the other systems.
in-idle-time() {
	renice -n 19 -p $BASHPID >/dev/null
	export GOGC=400
	step cross-build windows amd64
	step cross-build linux arm
	step tools/outside/newest.sh
}

wait_for_the_clock=(jobs schedules)
have_real_deadlines=(upgrade data fields)
mapfile -t others < <(sed -n 's/^job-\([a-z-]*\)().*/\1/p' tools/jobs/compat.sh |
	grep -vxFf <(printf '%s\n' all "${wait_for_the_clock[@]}" "${have_real_deadlines[@]}"))

in-idle-time &
compat "${wait_for_the_clock[@]}" &
compat "${others[@]}"
step make -s race STORIES=all
wait
compat "${have_real_deadlines[@]}"

# The newest Go repeats only what its version can change: how values are encoded, and how the runtime and net/http
# behave. The release's binary that the checks have kept was built with the older Go, so "data" also shows that the newer
# one reads what the older has stored.
export GOTOOLCHAIN=${NEWEST_GO:?run this as make release-check}
for job in test-all test-slow; do
	step make -s $job
done
newest_release=$(sed -n 's/^releases=(.* \(.*\))$/\1/p' tools/jobs/common.sh)
FROM=$newest_release compat data services workflows fields

if [ -s "$work/failed" ]; then
	sed 's/^/FAILED: /' "$work/failed"
	exit 1
fi
echo "all ok, $SECONDS s"
