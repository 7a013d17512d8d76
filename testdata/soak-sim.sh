#!/usr/bin/env bash
# Runs SEEDS seeds of the random run, from FIRST or a random one, and prints each failure when it happens.
# Each seed has a process with one thread, which is the cheapest way to run it, and JOBS run at a time.
# STORIES names another package of internal/stories that has a random run.
set -euo pipefail
cd "$(dirname "$0")/.."
seeds=${SEEDS:-2000} first=${FIRST:-$((RANDOM * 32768 + RANDOM))} jobs=${JOBS:-$(getconf _NPROCESSORS_ONLN)}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go test -vet=off -c -o "$work/test" "./internal/stories/${STORIES:-random}"
: >"$work/passed"

run() {
	if RINGCORE_SIM_SEED=$1 GOMAXPROCS=1 GOGC=400 "$work/test" -test.v -test.run Random >"$work/$1" 2>&1; then
		sed -n 's/.*: simulated \([0-9]*\) s$/\1/p' "$work/$1" >>"$work/passed"
	else
		grep -v '^=== ' "$work/$1"
	fi
	rm "$work/$1"
}
export -f run
export work
seq "$first" $((first + seeds - 1)) | xargs -n 1 -P "$jobs" bash -c 'run "$0"'

awk -v seeds="$seeds" -v first="$first" '{ s += $1 }
	END { printf "%d of %d seeds from %d passed, %.1f simulated hours\n", NR, seeds, first, s / 3600; exit NR != seeds }' "$work/passed"
