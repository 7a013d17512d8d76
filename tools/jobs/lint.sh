#!/usr/bin/env bash
# make lint and make fmt: golangci-lint on all Go code of the repository. It compiles each package, and includes go vet.
#
#   lint.sh         lint, and check that each go.mod and go.sum is tidy
#   lint.sh fmt     format
set -euo pipefail
cd "$(dirname "$0")/../.."
GO=${GO:-go}
export GOLANGCI_LINT=${GOLANGCI_LINT:-golangci-lint} GOWORK=off

# Programs that checks build outside this module, or with older releases.
inputs=(./testdata/outside ./testdata/older/*/)

# other-modules lists the folders with a go.mod of their own. One at the top is a user's, from ringcore new.
other-modules() { find examples tools -name go.mod -exec dirname {} \; | sort; }

check-tidy() { "$GO" mod tidy -diff || { echo "lint: run go mod tidy in $PWD" >&2 && return 1; }; }

# lint-module FOLDER. The rules of depguard are about what Ringcore itself imports. The benchmarks need Linux.
lint-module() (
	cd "$1" || return
	printf '%s: ' "$1"
	check-tidy && GOOS=linux "$GOLANGCI_LINT" run --disable depguard --build-tags raft ./...
)

if [ "${1:-}" = fmt ]; then
	exec "$GOLANGCI_LINT" fmt ./... "${inputs[@]}"
fi

status=0
check-tidy || status=1
"$GOLANGCI_LINT" run ./... "${inputs[@]}" || status=1
tools/forever/build.sh --lint || status=1
for module in $(other-modules); do
	lint-module "$module" || status=1
done
exit $status
