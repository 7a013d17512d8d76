package node

import (
	"path/filepath"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/alarm"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

func (c *core) openAlarms(dir string) {
	node := alarm.Node{
		Primary: func(service string) bool { return c.meta.Ring().Policy.RoleOf(service) == ring.Primary },
		Paused:  func(service string) bool { return c.brake.paused(wire.ServiceID(service)) },
		Leaving: func() bool { return c.status() == metadata.StatusLeaving },
		Now:     c.clocks.Now, Capability: c.capability, Changed: c.meta.Changed, Command: c.n.Command, Log: c.n.log,
	}
	c.alarms = alarm.Open(node, c.n.cfg.Services, filepath.Join(dir, "alarms.json"))
	c.tasks.Go(func() { c.alarms.Run(c.ctx) })
}

// Alarms returns the node's alarms, for simulations.
func (n *Node) Alarms() alarm.Set {
	if c := n.core.Load(); c != nil {
		return c.alarms
	}
	return nil
}
