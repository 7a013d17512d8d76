package host

import (
	"slices"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/follow"
)

// allowSkips lets a simulation skip the host's idle time. The channel gets a value after a skip; it is nil outside
// simulations.
func (m *Manager) allowSkips() <-chan struct{} {
	line := m.env.Config.Timeline
	if line.Skips() == nil {
		return nil
	}
	skipped := make(chan struct{}, 1)
	wake := func() {
		m.deferred.Wake()
		for _, v := range m.slots.All() {
			if follow.Any(v) {
				follow.Of(v).WakeAll()
			}
		}
		system.Wake(skipped)
	}
	line.SetSleeper(&clustertime.Sleeper{Due: m.dueCalls, Wake: wake})
	return skipped
}

// dueCalls returns the moments that must not be skipped.
func (m *Manager) dueCalls() []clustertime.Due {
	var unknown []clustertime.Due // slots in which any call may be due
	r := m.slots.Ring()
	for _, svc := range m.env.Services {
		for p := range ring.Partition(r.Q()) {
			if svc.Plain && svc.PlacedOn(r, p, m.env.Node) && m.groups.HasUnobserved(svc, p) {
				unknown = append(unknown, clustertime.Due{Service: svc.Name, Partition: int(p)})
			}
		}
	}
	return slices.Concat(unknown, m.deferred.Due(), m.env.Permits.Due(m.env.Now()))
}
