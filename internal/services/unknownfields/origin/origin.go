// Package origin gives a service the setting unknown-fields of the release that it comes from, unless an operator has
// chosen one. Up to release 5 a write only warned, and programs rely on that. From release 6 on they rely on a refusal.
//
// The metadata shows the origin while it lists a member of an early release that has the service. A node reads that
// before it announces its own upgrade, and adds a note to the same announcement. So every State has the one or the
// other, also if all nodes stop together. Each member repeats the notes, which thus outlast their authors.
//
// It is a note and no field of the State, because older members must store it during the upgrade, and a new version of
// the metadata would end the rollback of every upgraded cluster. The package is pure.
package origin

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// firstToRefuse is the first release that refuses such a write. Those before it are early.
const firstToRefuse = 6

// UnknownFields returns the setting in force for a service; "" for kv, whose values have no fields.
func UnknownFields(st *metadata.State, service string) string {
	switch chosen := st.UnknownFields[service]; {
	case service == codec.Service:
		return ""
	case chosen != "":
		return chosen
	case isEarly(st, service):
		return unknownfields.Warn
	}
	return unknownfields.Refuse
}

// AfterUpgrade returns the setting that the services of a cluster will have, whose nodes are too old to report one.
func AfterUpgrade(members []admin.MemberView) string {
	for i := range members {
		if release.Of(&metadata.Member{Caps: members[i].Capabilities}) < firstToRefuse {
			return unknownfields.Warn
		}
	}
	return unknownfields.Refuse
}

// Notes is for metadata.Config.Notes. own are the services of this node, which st may not list yet.
func Notes(st *metadata.State, own []vnodes.Service) (notes []string) {
	var names []string
	for _, s := range st.Services() {
		names = append(names, s.Name)
	}
	for _, s := range own {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if name != codec.Service && isEarly(st, name) {
			notes = append(notes, note(st, name))
		}
	}
	return notes
}

// note names the service's latest removal, so that it does not count for a later service of that name.
func note(st *metadata.State, service string) string {
	return fmt.Sprintf("early-service:%s:%d", service, st.Removed[service])
}

func isEarly(st *metadata.State, service string) bool {
	noted := note(st, service)
	for i := range st.Members {
		m := &st.Members[i]
		if m.Gone() || m.Staged {
			continue
		}
		if slices.Contains(m.Notes(), noted) {
			return true
		}
		if release.Of(m) < firstToRefuse && mayHave(st, m, service) {
			return true
		}
	}
	return false
}

// mayHave reports whether m runs a service or holds its data. The first releases do not say.
func mayHave(st *metadata.State, m *metadata.Member, service string) bool {
	inventory, declared := m.Inventory()
	if inventory.Removed < st.Removed[service] {
		return false
	}
	_, runs := inventory.Running[service]
	_, idle := inventory.Idle[service]
	return runs || idle || !declared
}
