// Package release knows Ringcore's releases: which one a node runs, and what stands in the way of a rollback to an
// earlier one. Features is the table from which both follow. The package does no I/O.
package release

import "slices"

// Current is the number of this release, as docs/versions.md lists it.
const Current = 10

// Capability is declared by nodes from release 6 on. Its version is their release.
const Capability = "ringcore.release"

// Workflows is a capability that each service of workflows declares.
const Workflows = "workflow-journal"

// StoredQuery is the coverage query by which a service of workflows names the capability that each of its runs needs.
const StoredQuery = "workflow.formats"

// Member is what a node has declared.
type Member interface {
	Names() []string
	Can(capability string) int
}

// Of returns the release that m runs; 0 if it declares nothing. Releases before 6 are known by their capabilities.
// A held one is still declared, but holds of all that a release has raised make it look like the release before.
func Of(m Member) (number int) {
	if declared := m.Can(Capability); declared > 0 {
		return declared
	}
	names := m.Names()
	for _, f := range Features {
		isFirst := Supported(f.Release-1, f.Name) == 0
		hasIt := isFirst || m.Can(f.Name) >= f.Version
		if hasIt && slices.Contains(names, f.Name) {
			number = max(number, f.Release)
		}
	}
	return number
}

// Supported returns the newest version of one of Ringcore's capabilities that a release has; 0 if it has none.
func Supported(release int, name string) (version int) {
	for _, f := range Features {
		if f.Name == name && f.Release <= release {
			version = max(version, f.Version)
		}
	}
	return version
}

// LeavesData reports whether some version of a capability leaves data that an older release cannot handle.
func LeavesData(name string) bool {
	return slices.ContainsFunc(Features, func(f Feature) bool { return f.Name == name && f.Effect != Harmless })
}
