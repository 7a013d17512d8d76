#!/usr/bin/env bash
# newcomer.sh goes the way of somebody who has never heard of Ringcore, by the README alone, and
# takes the time: clone, install, first calls of the counter; then an own service from an empty folder. It
# fails if that takes three minutes, or if something is not as the README prints it.
# CACHE=cold begins without downloaded modules and without compiled packages (it needs the
# network), CACHE=build without compiled packages only, CACHE=warm with all that this user has.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
dev=
cleanup() {
	[ -z "$dev" ] || kill -- "-$dev" 2>/dev/null || true
	rm -rf "$work"
}
trap cleanup EXIT
set -m # what runs in the background is a process group of its own, and ends with its children

export GOFLAGS="-buildvcs=false -modcacherw" GOWORK=off GOBIN=$work/bin PATH=$work/bin:$PATH
case ${CACHE:=cold} in
cold) export GOMODCACHE=$work/modules GOCACHE=$work/build ;;
build) export GOCACHE=$work/build ;;
warm) ;;
*) echo "CACHE is cold, build or warm, not $CACHE" >&2 && exit 2 ;;
esac

base=7400
while for p in 0 2 10 12 20 22; do (: <"/dev/tcp/127.0.0.1/$((base + p))") 2>/dev/null && break; done; do
	base=$((base + 100)) # somebody listens there
done

began=$EPOCHREALTIME last=$EPOCHREALTIME
took() { # what has been done since the last line, and in all
	local now=$EPOCHREALTIME
	awk -v what="$1" -v a="$last" -v z="$began" -v n="$now" 'BEGIN { printf "%-42s %6.1f s   %6.1f s in all\n", what, n - a, n - z }'
	last=$now
}
command_of() { # the README's command that has these words, with ports that are free
	grep -m1 -- "$1" README.md | sed "s/ &$//; s/127\.0\.0\.1:74/127.0.0.1:$((base / 100))/"
}
run() { # such a command, which must print what the README prints
	local cmd out
	cmd=$(command_of "$1")
	out=$(RINGCORE_ENDPOINT=http://127.0.0.1:$((base + 2)) bash -c "$cmd")
	[ "$out" = "$2" ] || { echo "$cmd printed $out, not $2" >&2 && exit 1; }
}
start() { # a dev command, and wait for its cluster
	: >"$work/dev.out"
	TMPDIR=$work bash -c "$1 --base-port $base" >"$work/dev.out" 2>"$work/dev.err" &
	dev=$!
	disown # and nobody tells of its end
	until grep -q '^ready cluster nodes=3$' "$work/dev.out"; do
		kill -0 "$dev" 2>/dev/null || { cat "$work/dev.err" >&2 && exit 1; }
		sleep 0.2
	done
}

echo "CACHE=$CACHE, $(go version | cut -d' ' -f3), $(nproc) processors"
git clone -q "file://$root" "$work/ringcore"
cd "$work/ringcore"
took "git clone"

run '^go install' ''
took "go install"
run '^go build' ''
start "$(command_of '^bin/counter dev')"
took "build and start the counter"
run '^curl -s -d 5' 5
took "first call"
run '^curl -s -d 2' 7
took "call at another node"
first=$last

kill -- "-$dev"
while kill -0 -- "-$dev" 2>/dev/null; do sleep 0.2; done
ringcore new "$work/shop" >/dev/null
cd "$work/shop"
go test . >&2
took "ringcore new, go test"
start "go run . dev --temp"
count=$(curl -sS -d 5 "http://127.0.0.1:$((base + 2))/v1/services/shop/add/apples")
[ "$count" = 5 ] || { echo "the new service answered $count, not 5" >&2 && exit 1; }
took "own service, first call by curl"

awk -v a="$began" -v f="$first" -v n="$last" 'BEGIN {
	printf "clone to first calls %.0f s, own service %.0f s; the bar is 180 s for both\n", f - a, n - f
	exit n - a >= 180
}'
