package metadata

import (
	"maps"
	"slices"

	"github.com/ringcore/ringcore/internal/membercaps"
)

// Member.Caps has a member's capabilities, and six other kinds of entries. Package membercaps lists them, and says why.

// caps returns the entries that this node publishes. known is the cluster's record of it.
func (s *Store) caps(known *Member) []string {
	caps := s.cfg.Self.Capabilities()
	if found := s.slowness.Load(); found != nil {
		caps = append(caps, found.claims()...)
	}
	caps = membercaps.Died.Append(caps, s.cfg.Deaths...)
	if s.cfg.Notes != nil {
		caps = membercaps.Note.Append(caps, s.cfg.Notes(s.State())...)
	}
	if v := s.inventory.Load(); v != nil {
		caps = withInventory(caps, *v)
	} else if v, declared := known.Inventory(); declared { // kept until the vnodes are open
		caps = withInventory(caps, v)
	}
	return membercaps.Pause.Append(caps, s.State().pauseOrders().Texts()...)
}

// Capabilities returns m's Caps without its Inventory, Slowness, Deaths and Notes, and the pauses that it repeats.
func (m *Member) Capabilities() []string { return membercaps.Capabilities(m.Caps) }

// Deaths returns the Config.Deaths with which m was last started. They tell which handlers were running when its
// earlier processes ended.
func (m *Member) Deaths() []string { return slices.Collect(membercaps.Died.Read(m.Caps)) }

// Notes returns what m has published through Config.Notes.
func (m *Member) Notes() []string { return slices.Collect(membercaps.Note.Read(m.Caps)) }

// SetHolds notes which capabilities m offers in a lower version than its program has.
func (m *Member) SetHolds(held map[string]int) {
	m.Caps = membercaps.Hold.Append(m.Caps, slices.Collect(maps.Keys(held))...)
	slices.Sort(m.Caps)
}

// remedy says how m comes to support a newer version of a capability.
func (m *Member) remedy(name string) string {
	if membercaps.Hold.Has(m.Caps, name) {
		return "restart that member without its --hold of " + name
	}
	return "upgrade that member first (an older release may also have a --hold of " + name + ")"
}
