package host

import (
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Service says what routing must know of a service; false if it is not registered here.
func (m *Manager) Service(id uint32) (wire.ServiceInfo, bool) {
	svc := m.env.Services[id]
	if svc == nil {
		return wire.ServiceInfo{}, false
	}
	return svc.InfoOn(m.env.Rings.Ring()), true
}

// HasWorkflows reports whether this node runs a service of that name with workflows.
func (m *Manager) HasWorkflows(name string) bool {
	svc := m.env.Services[wire.ServiceID(name)]
	return svc != nil && svc.RunParser() != nil
}

// QueriesMayHang reports whether a service's queries may take any time, so that ReadNow does not run them.
func (m *Manager) QueriesMayHang(service uint32) bool {
	svc := m.env.Services[service]
	return svc != nil && !svc.Quick
}

// Services describes all that are registered here.
func (m *Manager) Services() []wire.ServiceInfo {
	var all []wire.ServiceInfo
	for _, svc := range m.env.Listed {
		all = append(all, svc.InfoOn(m.env.Rings.Ring()))
	}
	return all
}

// Resolve makes one reply of several replicas' replies to query q.
func (m *Manager) Resolve(id uint32, p ring.Partition, q []byte, replies [][]byte) ([]byte, error) {
	svc := m.env.Services[id]
	if svc == nil {
		return nil, wire.Errorf(wire.BadRequest, "unknown service")
	}
	if svc.Solver == nil {
		return replies[0], nil
	}
	return m.env.Guard(svc, p, func() ([]byte, error) {
		_, q := header.Parse(q, header.EndUser)
		reply, err := svc.Solver.Resolve(q, replies)
		return reply, service.UserError(err)
	})
}

// Reconcile computes read repair. Given the records that each replica read for a query, it
// returns for each the effect that brings it up to date, or nil.
func (m *Manager) Reconcile(service uint32, p ring.Partition, records [][]byte) (effects [][]byte, err error) {
	svc := m.env.Services[service]
	if svc == nil {
		return nil, wire.Errorf(wire.BadRequest, "unknown service")
	}
	_, err = m.env.Guard(svc, p, func() ([]byte, error) {
		effects, err = svc.Reconcile(records)
		return nil, err
	})
	return effects, err
}

// Place finds the partition of a record of a service in a ring of q partitions: that of
// the record under key in partition from of a ring of fromQ.
func (m *Manager) Place(service string, key []byte, from ring.Partition, fromQ, q int) (ring.Partition, error) {
	svc := m.env.Services[wire.ServiceID(service)]
	if svc == nil {
		return 0, wire.Errorf(wire.NotFound, "service %s is not registered on this node", service)
	}
	if svc.Plain && hidden.Is(key) {
		p, _ := hidden.Place(key, from, fromQ, m.env.Rings.Ring(), q)
		return p, nil
	}
	bucket, addressed, err := svc.Address(key)
	if err != nil {
		return 0, err
	}
	if !addressedTo(bucket, addressed, from, fromQ) {
		if q == fromQ {
			return from, nil
		}
		return 0, wire.Errorf(wire.Refused, "the records of service %s do not tell by their keys to which of %d partitions they belong: "+
			"restore them into a cluster of %d, as that was which they come from; a service that is a Placer can have any number", service, q, fromQ)
	}
	return ring.Locate(m.env.Rings.Ring().Position(bucket, addressed), q), nil
}

// CheckReplicas fails if a service asks for more than n replicas per partition.
func (m *Manager) CheckReplicas(n int) error {
	for _, svc := range m.env.AllServices() {
		if _, registered := m.env.Rings.Ring().Policy.Services[svc.Name]; !registered && svc.N > n { // else the metadata checks
			return fmt.Errorf("service %s is registered with %d replicas (N: %d): with %d its data would have fewer copies than it asks for", svc.Name, svc.N, svc.N, n)
		}
	}
	return nil
}

// Replicas tells how many replicas each service has asked for; 0: as many as the cluster keeps.
func (m *Manager) Replicas() map[string]int {
	all := make(map[string]int, len(m.env.Services))
	for _, svc := range m.env.Listed {
		all[svc.Name] = svc.Count(m.env.Rings.Ring()).N
	}
	return all
}

// FoldDiffer is the body of a fold whose one item's value is the set of leaves in which
// a partition differs from what has the tree t; see ParseLeaves.
func FoldDiffer(t *storage.Tree) []byte { return t.Append([]byte{service.FoldDiffer}) }

// FoldRecords is the body of a fold whose items are a partition's records in leaves. If
// rest is not nil, the partition must equal what has that tree in all others: the fold fails
// with the code Conflict if a command has changed one of them meanwhile.
func FoldRecords(leaves *storage.Leaves, rest *storage.Tree) []byte {
	body := append([]byte{service.FoldRecords}, leaves[:]...)
	if rest != nil {
		body = rest.Append(body)
	}
	return body
}

// FoldPrefix is the body of a fold whose items are a partition's records that begin with prefix. All members must
// have version 6 of the metadata.
func FoldPrefix(prefix []byte) []byte { return append([]byte{service.FoldPrefix}, prefix...) }

// HasPlacer reports whether a service of this node is a vnodes.Placer.
func (m *Manager) HasPlacer(service string) (ok bool) {
	if svc := m.env.Services[wire.ServiceID(service)]; svc != nil {
		_, ok = svc.Proto.(vnodes.Placer)
	}
	return ok
}
