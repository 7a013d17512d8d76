package host

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
)

// HoldSpanning makes new transactions over several partitions and new deliveries of messages wait at this node, until
// every hold has been released. Those under way go on. release may be called twice.
func (m *Manager) HoldSpanning() (release func()) { return m.slots.HoldSpanning() }

// Undrained lists this node's slots, as service/partition, in which such an operation is under way or that cannot be
// read. A hold does not keep the list empty: another node may begin an operation.
func (m *Manager) Undrained() (slots []string) {
	r := m.slots.Ring()
	for _, svc := range m.env.Listed {
		for p := range ring.Partition(r.Q()) {
			if !svc.PlacedOn(r, p, m.env.Node) || !svc.CanSpan() {
				continue
			}
			if v, err := m.slots.Open(svc, p, 0); err != nil || !quiesce.Of(v).Quiescent() {
				slots = append(slots, fmt.Sprintf("%s/%d", svc.Name, p))
			}
		}
	}
	slices.Sort(slots)
	return slots
}
