#!/usr/bin/env bash
# make release-check: what .ci/run leaves for a release. Steps that only wait, or only compile, run beside the others.
set -euo pipefail
cd "$(dirname "$0")/../.."
GO=${GO:-go}

# shellcheck source=tools/jobs/flags.sh
. tools/jobs/flags.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# step COMMAND... prints the output of a command in one piece, and notes a failure.
step() {
	local began=$SECONDS result=ok output name=$*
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
	renice -n 10 -p $BASHPID >/dev/null # .ci/run says why not 19
	export GOGC=400
	step cross-build windows amd64
	step cross-build linux arm
	step tools/outside/newest.sh
}

have_real_deadlines=(upgrade data fields)
wait_for_the_clock=(jobs schedules)
mapfile -t others < <(sed -n 's/^job-\([a-z-]*\)().*/\1/p' tools/jobs/compat.sh |
	grep -vxFf <(printf '%s\n' all "${have_real_deadlines[@]}" "${wait_for_the_clock[@]}"))

in-idle-time &
compat "${have_real_deadlines[@]}"

compat "${wait_for_the_clock[@]}" &
compat "${others[@]}" &
step make -s race STORIES=all
wait

if [ -s "$work/failed" ]; then
	sed 's/^/FAILED: /' "$work/failed"
	exit 1
fi
echo "all ok, $SECONDS s"
