#!/usr/bin/env bash
# Shows that the random run can fail; `make mutants` runs it. Each patch in testdata/mutants puts one fault into
# the product. The script builds TestRandom once with all of them, turns one on, and runs fresh seeds until one fails.
# A patch with a line "Test: PACKAGE NAME" is tried with that random test instead.
#
#   run.sh [NAME...]   try these patches, or all, JOBS at a time; each gets up to ROUNDS seeds, from SEED on
#   run.sh --check     only check that all patches still apply
#
# With QUICK=1 a patch with a line "Episodes: NAME,…" gets seeds of three such episodes. That shows
# that the checks see each fault, but not that the usual mix of episodes meets it often enough. A seed whose
# cluster allows none of those episodes has no load, and fails without the patch too.
#
# Read the failure that is printed for each. A seed does not fix the order of goroutines, so one that does not fit the
# patch may be a rare fault of the product.
#
# The source tree is not changed. To write a patch: edit bodies of functions, `git diff -U2`, and put a sentence on top.
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD
rounds=${ROUNDS:-100}
first=${SEED:-$((RANDOM << 15 | RANDOM))}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# combine: patches copies of the files, and writes an overlay.json with all mutants for the go command.
combine() {
	local name patch copy file
	for name in $all; do
		patch=$root/testdata/mutants/$name.patch
		copy=$work/patched/$name
		while read -r file; do
			mkdir -p "$copy/$(dirname "$file")"
			cp "$file" "$copy/$file"
		done < <(sed -n 's#^+++ b/##p' "$patch")
		if ! GIT_CEILING_DIRECTORIES=$work git -C "$copy" apply "$patch"; then
			echo "mutants: $name.patch no longer applies: make the same fault in today's code" >&2
			exit 1
		fi
	done
	go run ./tools/mutants "$work/patched" >"$work/overlay.json"
}

# test-of NAME: prints the package and the test that must find a mutant.
test-of() { sed -n 's/^Test: //p' "testdata/mutants/$1.patch" | grep . || echo tests/random TestRandom; }

# passes NAME SEED: runs one seed with that mutant, on one thread, which is the cheapest way. Its output and the files
# that a failure keeps go to $work.
passes() {
	(cd "$package" && TMPDIR=$work RINGCORE_TEST_JOB=soak RINGCORE_TEST_MUTANT=$1 RINGCORE_SIM_SEED=$2 \
		"$work/$package/test" -test.run "^$test\$" -test.timeout 20m) >"$work/$1-$2.log" 2>&1
}

# passes-unpatched SEED: all patches get the same seeds, so another's search may know that already.
passes-unpatched() {
	local known=$work/passed-$test-$1-${RINGCORE_TEST_ONLY:-}
	[ -e "$known" ] && return
	passes none "$1" && touch "$known"
}

# hunt NAME: runs seeds until one fails with the patch and passes without it, and prints the result.
hunt() {
	local package test episodes seed log failure
	read -r package test < <(test-of "$1")
	episodes=$(sed -n 's/^Episodes: //p' "testdata/mutants/$1.patch")
	if [ -n "${QUICK:-}" ] && [ -n "$episodes" ]; then
		export RINGCORE_TEST_ONLY=$episodes RINGCORE_TEST_COUNT=3
	fi
	for seed in $(seq "$first" $((first + rounds - 1))); do
		passes "$1" "$seed" && continue
		if passes-unpatched "$seed"; then
			log=$work/$1-$seed.log
			failure=$({ grep -m1 'NEW FAULT' "$log" || grep -m1 -E '\.go:[0-9]+: |^panic' "$log"; } | sed 's/^ */    /' | cut -c1-240)
			printf '%-36s found in %d seeds; seed %d:\n%s\n' "$1" $((seed - first + 1)) "$seed" "$failure"
			return
		fi
		echo "mutants: seed $seed of $test fails without a patch too, and does not count" >&2
	done
	printf '%-36s NOT FOUND in %d seeds\n' "$1" "$rounds"
	return 1
}

all=$(basename -s .patch testdata/mutants/*.patch)
combine
[ "${1:-}" != --check ] || exit 0
names=${*:-$all}
for name in $names; do
	grep -qx -- "$name" <<<"$all" || { echo "mutants: there is no $name.patch in testdata/mutants" >&2 && exit 2; }
	read -r package _ < <(test-of "$name")
	[ -e "$work/$package/test" ] || go test -c -vet=off -ldflags=-s -overlay "$work/overlay.json" -o "$work/$package/test" "./$package"
done
echo "SEED=$first"
export work first rounds
export -f hunt test-of passes passes-unpatched
xargs -n 1 -P "${JOBS:-$(getconf _NPROCESSORS_ONLN)}" bash -c 'hunt "$0"' <<<"$names"
