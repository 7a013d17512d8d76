#!/usr/bin/env bash
# make race: tests under the race detector. The arguments are flags of go test.
#
#   by default    the short suite of the concurrent packages, and the stories of race-stories.txt
#   STORIES=all   all tests of those packages and all stories, unless they are marked SlowUnderRace
#   LONG=1        every test of every package, at full size
set -euo pipefail
cd "$(dirname "$0")/../.."
GO=${GO:-go}
export RINGCORE_TEST_JOB=slow RINGCORE_TEST_LONG=${LONG:-} GORACE=atexit_sleep_ms=0 CGO_ENABLED=1
flags=("$@")

# Packages that are sequential, or only use what others test under the race detector.
sequential='examples/.*|metadata/ring|dataplane/wire|vnodes/(consensus|vnodetest|kv/(codec|internal/(engine|lua|script)))|admin/(console|problem|request)|client/history|internal/(admission|certs|platform/document|node/view)|tools/.*'
# Packages whose tests run whole clusters.
stories='tests/.*|cli/internal/stories|cli/e2e|workflow|ringcoretest|internal/testkit/(testcluster|workload)'

# Without debug information, compiling takes a quarter less time.
race() { "$GO" test -race -gcflags=all=-dwarf=false -timeout 60m "${flags[@]}" "$@"; }

# race-all-but PACKAGES [ARGUMENT...]
race-all-but() {
	local packages
	packages=$("$GO" list ./... | grep -vE "/ringcore/($1)\$")
	# shellcheck disable=SC2086 # it is a list
	race "${@:2}" $packages
}

race-listed-stories() {
	local folder test start folders=() tests=
	while read -r folder test _; do
		if ! start=$(grep -h -A3 "^func $test(" "$folder"/*_test.go) || [[ $start = *SlowUnderRace* ]]; then
			echo "race-stories.txt: $test is missing from $folder, or marked SlowUnderRace: list another story of its feature" >&2
			return 1
		fi
		folders+=("./$folder")
		tests+="|$test"
	done < <(grep -vE '^(#|$)' testdata/jobs/race-stories.txt)
	race -run "^(${tests#|})\$" ./tests/random "${folders[@]}" # the slowest starts first
}

if [ -n "${LONG:-}" ]; then
	race ./...
elif [ "${STORIES:-}" = all ]; then
	race-all-but "$sequential" ./tests/applications ./cli/internal/stories ./workflow ./tests/overload # the slowest start first
elif [ -n "${STORIES:-}" ]; then
	echo "STORIES=$STORIES is not known: use STORIES=all, or leave it out" >&2
	exit 2
else
	status=0
	race-listed-stories || status=1
	RINGCORE_TEST_JOB='' race-all-but "$sequential|$stories" -short || status=1
	exit $status
fi
