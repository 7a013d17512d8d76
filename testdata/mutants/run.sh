#!/usr/bin/env bash
# Shows that the random run can fail; `make mutants` runs it. Each patch in this directory puts one fault into
# the product. The script builds TestRandom with it, and runs fresh seeds until one fails. A patch with a line
# "Test: PACKAGE NAME" is tried with that random test instead.
#
#   run.sh [NAME...]   try these patches, or all; LIMIT is the seconds for each, 600 by default
#   run.sh --check     only check that all patches still apply
#
# Read the failure that is printed for each. A seed does not fix the order of goroutines, so one that does not fit the
# patch may be a rare fault of the product.
#
# The source tree is not changed. To write a patch: edit, `git diff -U2`, and put a sentence on top.
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$PWD limit=${LIMIT:-600}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# overlay NAME: patches copies of the files, and lists them in overlay.json for the go command.
overlay() {
	local patch=$root/testdata/mutants/$1.patch copy=$work/$1 entries='' file
	while read -r file; do
		mkdir -p "$copy/$(dirname "$file")"
		cp "$file" "$copy/$file"
		entries+="${entries:+,}\"$root/$file\":\"$copy/$file\""
	done < <(sed -n 's#^+++ b/##p' "$patch")
	if ! GIT_CEILING_DIRECTORIES=$work git -C "$copy" apply "$patch"; then
		echo "mutants: $1.patch no longer applies: make the same fault in today's code" >&2
		exit 1
	fi
	echo "{\"Replace\":{$entries}}" >"$work/overlay.json"
}

# passes BINARY SEED: runs one seed, on one thread, which is the cheapest way. Its output and the files that a
# failure keeps go to $work.
passes() {
	(cd "$package" && TMPDIR=$work RINGCORE_TEST_JOB=soak RINGCORE_SIM_SEED=$2 "$work/$1" -test.run "^$test\$" -test.timeout 10m) >"$work/$1-$2.log" 2>&1
}

# search: runs seeds until one fails with the patch and passes without it, here or in another search.
search() {
	local seed
	while ((SECONDS < limit)) && [ ! -s "$work/found" ]; do
		seed=$((RANDOM << 15 | RANDOM))
		echo "$seed" >>"$work/tried"
		passes mutant "$seed" && continue
		local result="$seed $SECONDS $(($(wc -l <"$work/tried")))"
		if passes original "$seed"; then
			echo "$result" >>"$work/found"
		else
			echo "mutants: seed $seed fails without a patch too, and does not count" >&2
		fi
	done
}

# hunt NAME: searches on all cores, and prints the result.
hunt() {
	local seed took seeds
	: >"$work/tried"
	: >"$work/found"
	SECONDS=0
	for _ in $(seq "$(getconf _NPROCESSORS_ONLN)"); do search & done
	wait
	if ! read -r seed took seeds <"$work/found"; then
		printf '%-36s NOT FOUND in %d s, %d seeds\n' "$1" "$SECONDS" "$(wc -l <"$work/tried")"
		return 1
	fi
	printf '%-36s found in %d s, %d seeds; seed %d:\n' "$1" "$took" "$seeds" "$seed"
	grep -m1 -E '\.go:[0-9]+: |^panic' "$work/mutant-$seed.log" | sed 's/^ */    /' | cut -c1-240 || true
}

all=$(basename -s .patch testdata/mutants/*.patch)
if [ "${1:-}" = --check ]; then
	for name in $all; do overlay "$name"; done
	exit
fi
missed=0
for name in ${*:-$all}; do
	read -r _ package test < <(grep -m1 '^Test: ' "testdata/mutants/$name.patch" || echo Test: internal/stories/random TestRandom)
	overlay "$name"
	go test -c -vet=off -o "$work/original" "./$package"
	go test -c -vet=off -overlay "$work/overlay.json" -o "$work/mutant" "./$package"
	hunt "$name" || missed=1
done
exit "$missed"
