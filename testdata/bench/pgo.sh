#!/usr/bin/env bash
# make pgo: profiles three nodes under load and writes cmd/ringcore/default.pgo, by which go build optimizes
# the binary. It needs curl and redis-benchmark. An old profile does no harm, but helps less as the code changes.
set -euo pipefail
cd "$(dirname "$0")/../.."
port=${PORT:-17400} work=$(mktemp -d)
trap 'jobs -p | xargs kill 2>/dev/null; wait; rm -rf "$work"' EXIT

CGO_ENABLED=0 go build -trimpath -pgo=off -o "$work/ringcore" ./cmd/ringcore
"$work/ringcore" dev --data-dir "$work/data" --base-port "$port" >"$work/out" 2>"$work/err" &
dev=$!
until grep -q '^ready cluster' "$work/out"; do
	kill -0 "$dev" 2>/dev/null || { cat "$work/err" >&2; exit 1; }
	sleep 0.1
done

curl -fsS -o "$work/profile" "http://127.0.0.1:$((port + 2))/debug/pprof/profile?seconds=60" &
profiler=$!
while kill -0 "$profiler" 2>/dev/null; do
	for op in put get; do
		"$work/ringcore" bench --addr "127.0.0.1:$port" --op "$op" --callers 64,256 --duration 3s
	done
	redis-benchmark -p $((port + 3)) -t set,get -P 16 -n 300000 -r 100000 --csv
done
wait "$profiler"
cp "$work/profile" cmd/ringcore/default.pgo
