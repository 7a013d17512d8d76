package host

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// registerWitness tells the contain.Witness of a simulated node how many records each commit changes.
func (m *Manager) registerWitness() {
	if !m.env.Handlers.Witnessed() {
		return
	}
	tell := func(c slot.Command) error {
		if writes := c.Writes(); len(writes) > 0 {
			m.env.Handlers.Wrote(len(writes))
		}
		return nil
	}
	m.slots.Register(func(*slot.Vnode) slot.Observer { return slot.Observer{Executed: tell} })
}
