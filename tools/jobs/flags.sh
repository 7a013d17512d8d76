# shellcheck shell=bash
# How .ci/run and make release-check compile. Their steps share compiled packages as long as they use the same flags.
#
#   -trimpath      a copy of the tree uses the packages that were compiled in the tree
#   -dwarf=false   no step needs a debugger's tables, and the compiler is faster without them
#   GOGC=400       the compiler and the linker are faster with more heap; -toolexec sets it for them, and not for the tests
GOFLAGS="$("${GO:-go}" env GOFLAGS) -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400'"
export GOFLAGS CGO_ENABLED=0
