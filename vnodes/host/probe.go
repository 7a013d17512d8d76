package host

import (
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
)

// Probe polls one record key in a node's replicas of a service. It is for one goroutine.
type Probe struct {
	Service uint32
	Key     []byte

	absent map[*slotstore.Store]uint64 // the count of appends at which a store lacked the key
}

// Values returns the values that m's replicas hold, which may be out of date. It skips stores that have
// not been opened or that fail, and leaves the files of idle ones alone.
func (p *Probe) Values(m *Manager) (values [][]byte) {
	svc, absent := m.env.Services[p.Service], make(map[*slotstore.Store]uint64, len(p.absent))
	for i := range ring.Partition(svc.Partitions) {
		v := m.slots.Get(svc, i)
		if v == nil || !v.Store.IsOpen() {
			continue
		}
		appends := v.Store.AppendCount()
		if at, ok := p.absent[v.Store]; ok && at == appends {
			absent[v.Store] = at
		} else if r, ok, err := v.Store.Latest(p.Key); ok && !r.Deleted() {
			values = append(values, r.Value)
		} else if err == nil {
			absent[v.Store] = appends
		}
	}
	p.absent = absent
	return values
}
