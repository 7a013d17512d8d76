# shellcheck shell=bash
# How .ci/run and make release-check compile. Go keeps a compiled package for each set of flags, so all their steps use these.
#
#   -trimpath      a copy of the tree uses the packages that were compiled in the tree
#   -dwarf=false   no step needs a debugger's tables, and the compiler takes a fifth less time without them
#   -toolexec      the compiler takes a quarter less time with more heap; the tests keep the default
GOFLAGS="$("${GO:-go}" env GOFLAGS) -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400'"
export GOFLAGS CGO_ENABLED=0
