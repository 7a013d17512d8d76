package host

// Probe polls one record key in a node's replicas of a service. It is for one goroutine.
type Probe struct {
	Service uint32
	Key     []byte

	absent map[*slotStore]uint64 // the count of appends at which a store lacked the key
}

// Values returns the values that m's replicas hold, which may be out of date. It skips stores that have
// not been opened or that fail, and leaves the files of idle ones alone.
func (p *Probe) Values(m *Manager) (values [][]byte) {
	svc, absent := m.services[p.Service], make(map[*slotStore]uint64, len(p.absent))
	for i := range svc.vnodes {
		v := svc.vnodes[i].Load()
		if v == nil {
			continue
		}
		store, appends := v.store.inner.Load(), v.store.appends.Load()
		if store == nil {
			continue
		}
		if at, ok := p.absent[v.store]; ok && at == appends {
			absent[v.store] = at
		} else if r, ok, err := (*store).Latest(p.Key); ok && !r.Deleted() {
			values = append(values, r.Value)
		} else if err == nil {
			absent[v.store] = appends
		}
	}
	p.absent = absent
	return values
}
