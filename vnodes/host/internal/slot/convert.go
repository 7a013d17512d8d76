package slot

import (
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// ConvertedTo is the Policy.Changed that a slot has been converted to since the start.
func (t *Table) ConvertedTo(svc *service.Service, p ring.Partition) ring.Epoch {
	return ring.Epoch(t.cells[svc.Index][p].converted.Load())
}

// SetConverted sets that, and releases the requests that have waited for it.
func (t *Table) SetConverted(svc *service.Service, p ring.Partition, changed ring.Epoch) {
	t.cells[svc.Index][p].converted.Store(uint64(changed))
	t.RefreshGate(svc, p)
}
