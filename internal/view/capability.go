package view

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
)

// Capabilities lists the capabilities and each member's support for them.
func (v *View) Capabilities(context.Context) ([]admin.CapabilityView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	st := c.Meta.State()
	list := []admin.CapabilityView{}
	for _, name := range capabilityNames(st, c.Offered) {
		k := metadata.Capability{Name: name, Lasting: st.Used[name] > 0}
		if i := slices.IndexFunc(c.Offered, func(o metadata.Capability) bool { return o.Name == name }); i >= 0 {
			k = c.Offered[i]
		}
		cv := admin.CapabilityView{Name: name, InUse: st.InUse(k), Common: st.Common(name), Lasting: k.Lasting, Members: make(map[string]int)}
		best := k.Newest // this node may not have committed its own versions yet
		for i := range st.Members {
			if m := &st.Members[i]; !m.Gone() {
				cv.Members[m.Name] = m.Can(name)
				best = max(best, m.Can(name))
			}
		}
		for name, can := range cv.Members {
			if can < best {
				cv.HeldBackBy = append(cv.HeldBackBy, name)
			}
		}
		slices.Sort(cv.HeldBackBy)
		list = append(list, cv)
	}
	return list, nil
}

// capabilityNames returns the capabilities known to this node or any member, sorted.
func capabilityNames(st *metadata.State, own []metadata.Capability) []string {
	var names []string
	for _, k := range own {
		names = append(names, k.Name)
	}
	for i := range st.Members {
		if m := &st.Members[i]; !m.Gone() {
			names = append(names, m.Names()...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}
