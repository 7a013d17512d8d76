package leaderzones

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Words describes a choice of zones as a change of a plan.
func Words(zones []string) string {
	if len(zones) == 0 {
		return "leader zones: none"
	}
	return "leader zones: " + strings.Join(zones, ", ")
}

// Check refuses zones that cannot lead once some changes are made to st.
func Check(st *metadata.State, changes []metadata.Change, zones []string) error {
	if older := olderMembers(st, changes); older != "" {
		return wire.Errorf(wire.NotSupported, "leader zones need the capability %s, which is missing on %s: finish the upgrade, and remove any --hold of it",
			leaders.Capability, older)
	}
	known := zonesAfter(st, changes)
	for _, zone := range zones {
		switch {
		case len(known) == 0:
			return wire.Errorf(wire.Refused, "zone %.80q is unknown, since no member has a zone: give each one with ringcore cluster set zone NODE ZONE", zone)
		case !slices.Contains(known, zone):
			return wire.Errorf(wire.Refused, "zone %.80q is unknown, since no member that stays is in it: name some of %s, or give an empty list for none",
				zone, strings.Join(known, ", "))
		}
	}
	return nil
}

// Warnings say where leaders will not be in the zones once some changes are made to st.
func Warnings(st *metadata.State, changes []metadata.Change, zones []string) (warnings []string) {
	if len(zones) == 0 {
		return nil
	}
	if older := olderMembers(st, changes); older != "" {
		return []string{fmt.Sprintf("the leader zones have no effect while the capability %s is missing on %s", leaders.Capability, older)}
	}
	known := zonesAfter(st, changes)
	for _, zone := range zones {
		if !slices.Contains(known, zone) {
			warnings = append(warnings, fmt.Sprintf("leader zone %q is left without a member, so other zones lead: let a node join in it, or set other leader zones", zone))
		}
	}
	if len(warnings) > 0 || len(changes) > 0 || !st.Settled() {
		return warnings
	}
	if n := partitionsOutside(st, zones); n > 0 {
		return []string{fmt.Sprintf("%d of %d partitions have no replica in the leader zones, and are led elsewhere: name more zones, or keep a replica in each zone",
			n, st.Ring.Q())}
	}
	return nil
}

// olderMembers names the members that lack the capability once some changes are made; it is empty if none does.
func olderMembers(st *metadata.State, changes []metadata.Change) string {
	var names []string
	for _, m := range membersOf(st) {
		joins := func(c metadata.Change) bool { return c.Kind == metadata.ChangeJoin && c.Node == m.ID }
		canLead := !m.Staged || slices.ContainsFunc(changes, joins)
		if canLead && !m.Obeys() {
			names = append(names, st.NameOf(m.ID))
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// zonesAfter returns the zones of the members that stay after some changes, sorted.
func zonesAfter(st *metadata.State, changes []metadata.Change) (zones []string) {
	for _, m := range st.Members {
		zone, stays := m.Zone, m.Stays()
		for _, c := range changes {
			switch {
			case c.Node != m.ID:
			case c.Kind == metadata.ChangeZone:
				zone = c.Zone
			case c.Kind == metadata.ChangeJoin:
				stays = true
			case c.Kind == metadata.ChangeLeave, c.Kind == metadata.ChangeReplace, c.Forces():
				stays = false
			}
		}
		if stays && zone != "" {
			zones = append(zones, zone)
		}
	}
	slices.Sort(zones)
	return slices.Compact(zones)
}

func partitionsOutside(st *metadata.State, zones []string) (n int) {
	inside := func(x ring.Replica) bool {
		m, _ := st.Member(x.Node)
		return slices.Contains(zones, m.Zone)
	}
	for _, a := range st.Ring.Assignments {
		if !slices.ContainsFunc(a.Replicas, inside) {
			n++
		}
	}
	return n
}
