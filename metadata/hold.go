package metadata

import (
	"maps"
	"slices"
)

// holdPrefix begins an entry of Member.Caps that names a capability which the member holds back. Every version stores
// such entries, and older ones ignore them.
const holdPrefix = "hold:"

// SetHolds notes which capabilities m offers in a lower version than its program has.
func (m *Member) SetHolds(held map[string]int) {
	for _, name := range slices.Sorted(maps.Keys(held)) {
		m.Caps = append(m.Caps, holdPrefix+name)
	}
	slices.Sort(m.Caps)
}

// remedy says how m comes to support a newer version of a capability.
func (m *Member) remedy(name string) string {
	if slices.Contains(m.Caps, holdPrefix+name) {
		return "restart that member without its --hold of " + name
	}
	return "upgrade that member first (an older release may also have a --hold of " + name + ")"
}
