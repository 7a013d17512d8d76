package host

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Used lists the partitions of which this node has any trace, under a ring of epoch or newer. If that ring is placing,
// the others stay unused until the next one, also across a restart.
func (m *Manager) Used(ctx context.Context, epoch ring.Epoch) (used []ring.Partition, err error) {
	if err := errors.Join(m.slots.Fetch(ctx, epoch), m.env.CheckNoneIdle(), m.env.Config.Registry.CheckMembers()); err != nil {
		return nil, err
	}
	r := m.slots.Ring()
	if r.Epoch < epoch {
		return nil, errors.New("the ring is not in force here")
	}
	if r.Policy.Placing != 0 {
		if err := m.env.Journal.PinEpoch(r.Epoch); err != nil {
			return nil, err
		}
	}
	holdsHints := m.Holding() > 0
	for p := range ring.Partition(r.Q()) {
		for _, svc := range m.env.Services {
			if holdsHints || !m.slots.Unused(svc, p) || !m.groups.Unused(svc.Slot(p)) {
				used = append(used, p)
				break
			}
		}
	}
	return used, nil
}
