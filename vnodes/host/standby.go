package host

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// HasHidden reports whether a service of this node can have hidden records.
func (m *Manager) HasHidden(name string) bool {
	svc := m.env.Services[wire.ServiceID(name)]
	return svc != nil && svc.Plain
}

// promotes reports whether r has a promotion for which this node has yet to convert its slots.
func (m *Manager) promotes(r *ring.Ring) bool {
	return r.Policy.Promoted != 0 && r.Policy.Promoted >= r.Policy.Pending[m.env.Node]
}

// planForRole adds what a change of the cluster's role asks of c's slots.
func (m *Manager) planForRole(c *conversion) {
	switch {
	case m.promotes(c.ring):
		// An import is on a majority. So its hints add nothing, and would only delay the promotion.
		if c.pulls == nil {
			c.hinted = func(string, ring.Partition) bool { return false }
		}
		c.pulls = func([]byte) bool { return true }
	case c.ring.Policy.Role == ring.Restoring:
		c.catchUp = true // the check that the cluster is new reads the records
	}
}

// resumeCalls follows the conversion of a slot, which may have made the cluster a primary.
func (m *Manager) resumeCalls(svc *service.Service, r *ring.Ring, p ring.Partition) {
	if !svc.Plain || !svc.PlacedOn(r, p, m.env.Node) || !m.env.Journal.HasFile(svc.File(p)) {
		return
	}
	if v, err := m.slots.Open(svc, p, 0); err == nil { // else it is rebuilt, and searched then
		m.deferred.Resume(v, m.promotes(r))
	}
}
