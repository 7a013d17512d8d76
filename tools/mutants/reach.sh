#!/usr/bin/env bash
# Counts how often the random run reaches the storage's paths for large files: it finds no fault in a path that it
# never takes. Runs ROUNDS seeds, from SEED on, and fails if a seed does, or if a path is not reached.
set -euo pipefail
cd "$(dirname "$0")/../.."
rounds=${ROUNDS:-30}
first=${SEED:-$((RANDOM << 15 | RANDOM))}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failed=0

go test -c -vet=off -ldflags=-s -covermode=count -coverpkg=./vnodes/storage,./vnodes/host/internal/fold,./vnodes/internal/background \
	-o "$work/random" ./tests/random
echo "SEED=$first ROUNDS=$rounds"
for seed in $(seq "$first" $((first + rounds - 1))); do
	if ! (cd tests/random && RINGCORE_TEST_JOB=soak RINGCORE_SIM_SEED=$seed "$work/random" -test.run '^TestRandom$' \
		-test.coverprofile "$work/$seed.cover") >"$work/log" 2>&1; then
		echo "seed $seed fails:"
		grep -m3 -E '\.go:[0-9]+: |^panic' "$work/log" | cut -c1-400
		failed=1
	fi
done

# count NAME FILE TEXT [OFFSET]: prints how often the first line of FILE with TEXT has run, or one OFFSET lines later.
count() {
	local line
	if ! line=$(grep -n -m1 -F "$3" "vnodes/$2" | cut -d: -f1); then
		echo "reach: vnodes/$2 no longer has '$3': name another line of that path" >&2
		exit 1
	fi
	grep -h -F "/vnodes/$2:" "$work"/*.cover | cut -d: -f2 | awk -F '[., ]' -v name="$1" -v line=$((line + ${4:-0})) '
		$1 <= line && line <= $3 && $6 > 0 { times += $6; seeds++ }
		END { printf "%-32s %8d times in %3d seeds\n", name, times, seeds; exit times == 0 }' || failed=1
}
count 'rewrite' storage/flush.go 'err = s.rewrite(w)'
count 'update in place' storage/flush.go 'return s.update(w)'
count 'append' storage/flush.go 'err = s.appendPages(w)'
count 'rewrite of an aged file' storage/flush.go 'if s.hasAged()' 1
count 'waste recalled after a restart' storage/flush_append.go 's.use.wasteUnknown = false'
count 'estimate from a sample' storage/diskstore_digest.go 's.countSample()'
count 'estimate from the last flush' storage/background.go 'return s.growth.extend('
count 'expiry schedule saved' storage/expiries.go 'path := s.disk.schedulePath('
count 'expiry schedule restored' internal/background/schedule_format.go 'return s'
count 'scrub in steps' storage/scrub_busy.go 'return err'
count 'backup from recent writes' host/internal/fold/recent.go 'dst = append(dst, r.items[key]...)'
exit "$failed"
