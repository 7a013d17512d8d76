package view

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Ring is the ring in force, as this node knows it.
func (v *View) Ring(context.Context) (admin.RingView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.RingView{}, err
	}
	st := c.Meta.State()
	rv := admin.RingView{
		ClusterID: st.ClusterID, Epoch: uint64(st.Epoch), Partitions: st.Ring.Q(), Replicas: st.Ring.N,
		ExactBuckets: st.Ring.Policy.Default.Exact, HashTags: st.Ring.Policy.HashTags,
		Owners: make([][]string, st.Ring.Q()), Gens: make([]uint64, st.Ring.Q()),
	}
	for p, a := range st.Ring.Assignments {
		rv.Gens[p] = uint64(a.Gen)
		for _, x := range a.Replicas {
			rv.Owners[p] = append(rv.Owners[p], c.Name(x.Node))
		}
	}
	rv.Pending = pendingLists(st)
	return rv, nil
}

// Members lists the members that have not left.
func (v *View) Members(context.Context) ([]admin.MemberView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	st := c.Meta.State()
	now := ring.Shares(st.Ring)
	then := now
	if st.Target != nil {
		then = ring.SharesOf(st.Target)
	}
	leader, _ := c.Meta.Leader()
	all := []admin.MemberView{}
	for _, m := range st.Members {
		if m.Gone() {
			continue
		}
		all = append(all, admin.MemberView{
			Name: m.Name, ID: string(m.ID), Status: string(m.Status), Up: c.Live.Up(m.ID),
			Addr: m.Addr, HTTP: m.HTTPAddr, RESP: m.RESPAddr, Zone: m.Zone, Weight: m.Weight,
			Owned: now[m.ID].Owned, Slots: now[m.ID].Slots, PendingOwned: then[m.ID].Owned, PendingSlots: then[m.ID].Slots,
			Voter: m.Voter, Leader: m.ID == leader, Draining: m.Draining, Slow: slowView(&m),
			Version: m.Version, Release: release.Of(&m), Capabilities: append([]string{}, m.Capabilities()...),
		})
	}
	slices.SortFunc(all, func(a, b admin.MemberView) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// Preflist is the preference list of a key.
func (v *View) Preflist(_ context.Context, bucket string, key []byte, n int) ([]admin.PreflistEntry, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	r := c.Meta.Ring()
	list := []admin.PreflistEntry{}
	for _, t := range r.PreferenceList(r.Position(bucket, key), cmp.Or(n, r.N), c.Live.Up).Targets {
		e := admin.PreflistEntry{
			Partition: int(t.Partition), Index: t.Partition.Index(r.Q()), Slot: t.Slot, Node: c.Name(t.Node), Role: admin.RolePrimary,
		}
		if t.Fallback {
			e.Role = admin.RoleFallback
			e.For = c.Name(t.For)
		}
		list = append(list, e)
	}
	return list, nil
}

// pendingLists returns the target's replica lists that differ from the ring's, as node names.
func pendingLists(st *metadata.State) map[int][]string {
	if st.Target == nil {
		return nil
	}
	pending := map[int][]string{}
	for p, target := range st.Target {
		if slices.EqualFunc(target, st.Ring.Assignments[p].Replicas, func(id ring.NodeID, x ring.Replica) bool { return id == x.Node }) {
			continue
		}
		for _, id := range target {
			pending[p] = append(pending[p], st.NameOf(id))
		}
	}
	return pending
}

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
		cv := admin.CapabilityView{Name: name, InUse: st.InUse(k), Common: st.Common(name), Members: make(map[string]int)}
		cv.Lasting = k.Lasting || release.LeavesData(name)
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
