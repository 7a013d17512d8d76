#!/usr/bin/env bash
# build.sh FILE builds the tests of this folder together with the four programs, taken from where they are printed.
# build.sh --lint lints them instead.
set -euo pipefail
cd "$(dirname "$0")/../.."
mkdir -p bin
dir=$(mktemp -d bin/_forever-XXXXXX) # inside the module, where ./... and git do not look
trap 'rm -rf "$dir"' EXIT

# listing PAGE IMPORT... prints the first Go block of a page as a file.
listing() {
	echo 'package main'
	printf 'import "%s"\n' "${@:2}" time github.com/ringcore/ringcore/{typed,workflow}
	sed -n '/^```go$/,/^```$/{/^```$/q;/^```/!p}' "$1"
}
listing docs/services/batches.md cmp errors >"$dir/newsletter.go"
listing docs/services/schedules.md >"$dir/nightly.go"
for file in tools/forever/*_test.go; do
	sed 's#^//go:build forever$#// A copy without its build tag.#' "$file" >"$dir/${file##*/}"
done
cp examples/order/{checkout,stock}.go "$dir" # a test keeps the README equal to checkout.go
sed -e 's/{{.Name}}/signups/' -e '/^type none/d' -e 's/^func sendMail/func _/' \
	cli/internal/scaffold/template/workflow/workflow.go.tmpl >"$dir/signup.go"
if [ "$1" = --lint ]; then
	"${GOLANGCI_LINT:-golangci-lint}" run "./$dir"
else
	"${GO:-go}" test -vet=off -ldflags=-s -c -o "$1" "./$dir"
fi
