#!/usr/bin/env bash
# make bench NAME=peers: builds Ringcore and tools/bench/peers, and runs that. These variables become its flags:
#
#   ROWS=put,get,resp,partitions,bulk,raft,large,growth,memory,disk,slow,settle,reboot,resize,join,replace
#   DURATION=1s  ROUNDS=5  TIMEOUT=10m  JSON=file  DIR=folder
#   KEYS=100000  RECORDS=10000000  JOIN_MB=2000  JOIN_VALUE=850  JOIN_LOAD=20  CGROUP=folder
#   FASTPATHS=all  REFERENCE=binary  (make bench NAME=fastpaths)
set -euo pipefail
root=$(dirname "$0")/../..
bin=$(mktemp -d)
trap 'rm -rf "$bin"' EXIT
export CGO_ENABLED=0 GOWORK=off
go build -C "$root" -trimpath -o "$bin/ringcore" ./cmd/ringcore

# If etcd, NATS and dragonboat cannot be downloaded, their row is skipped.
build() { go build -C "$root/tools/bench/peers" -trimpath -o "$bin/peers" "$@"; }
if [[ -n ${FASTPATHS:-} || ${ROWS:-raft} != *raft* ]] || ! build -tags raft; then
	build
fi

args=(--ringcore "$bin/ringcore")
for name in ROWS DURATION ROUNDS TIMEOUT JSON DIR KEYS RECORDS JOIN_MB JOIN_VALUE JOIN_LOAD CGROUP FASTPATHS REFERENCE; do
	flag=${name,,}
	[ -z "${!name:-}" ] || args+=("--${flag//_/-}" "${!name}")
done
"$bin/peers" "${args[@]}"
