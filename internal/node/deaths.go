package node

import (
	"path/filepath"
	"slices"
)

// rememberDeaths learns which handlers were running when this node's last process ended. A simulated node has no process
// of its own, and one without services runs no code but its own.
func (n *Node) rememberDeaths() {
	if n.env.Files != nil || len(n.cfg.Services) == 0 {
		return
	}
	if err := n.handlers.Remember(filepath.Join(n.dir.path, "handlers"), !n.cfg.KeepCrashOutput); err != nil {
		// A full disk must not keep the node from starting, since it takes a running one to make room.
		n.log.Warn("a handler that ends the process will not be noticed", "err", err)
	}
}

// followDeaths tells the handlers' pool of the other members' deaths: at once, and then until the core closes.
func (c *core) followDeaths() {
	var known []string
	learn := func() {
		var others []string
		for _, m := range c.meta.State().Members {
			if m.ID != c.self.ID {
				others = append(others, m.Deaths()...)
			}
		}
		if !slices.Equal(others, known) {
			known = others
			c.n.handlers.Learn(others)
		}
	}
	changed := c.meta.Changed()
	learn()
	c.tasks.Go(func() {
		for {
			select {
			case <-changed:
			case <-c.ctx.Done():
				return
			}
			changed = c.meta.Changed()
			learn()
		}
	})
}
