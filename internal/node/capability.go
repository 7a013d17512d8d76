package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/view"
	"github.com/ringcore/ringcore/metadata"
)

// Capability implements ringcore.Node.Capability.
func (n *Node) Capability(name string) int {
	if c := n.core.Load(); c != nil {
		return c.capability(name)
	}
	return 0
}

// inUse is what capabilities a State puts in use.
type inUse struct {
	state    *metadata.State
	versions map[string]int
}

// capabilities answers what is in use without looking at all members each time.
type capabilities struct {
	own  []metadata.Capability // what this node can do
	last atomic.Pointer[inUse]
}

func (c *core) capability(name string) int {
	if !c.hasMeta.Load() {
		return 0
	}
	st := c.meta.State()
	last := c.caps.last.Load()
	if last == nil || last.state != st {
		last = &inUse{st, make(map[string]int)}
		for _, k := range c.caps.own {
			last.versions[k.Name] = min(st.InUse(k), k.Newest) // what is committed may be of a version that ran here before
		}
		c.caps.last.Store(last)
	}
	return last.versions[name]
}

// capabilities are what this node can do: what the core can, what c adds, and of each no
// more than c holds it to.
func (c *Config) capabilities() ([]metadata.Capability, error) {
	all := append([]metadata.Capability{metadata.Metadata(), {Name: view.BackupCapability, Newest: 1}, {Name: view.PlanCapability, Newest: 1}}, c.Capabilities...)
	held := maps.Clone(c.Hold)
	for i := range all {
		k := &all[i]
		if err := k.Check(); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all[:i], func(o metadata.Capability) bool { return o.Name == k.Name }) {
			return nil, fmt.Errorf("capability %s is there twice: choose another name", k.Name)
		}
		if version, ok := held[k.Name]; ok {
			if version < k.Oldest || version > k.Newest {
				return nil, fmt.Errorf("hold %s=%d: this version can do %d to %d", k.Name, version, k.Oldest, k.Newest)
			}
			k.Newest = version
			delete(held, k.Name)
		}
	}
	for name := range held {
		return nil, fmt.Errorf("hold %s: this version knows no such capability", name)
	}
	return all, nil
}

// shrunk reports whether the cluster still believes that this node can do more than it
// can. Until it knows better others may ask for that, so the node is not ready.
func (c *core) shrunk() bool {
	m, ok := c.meta.State().Member(c.self.ID)
	return ok && slices.ContainsFunc(c.caps.own, func(k metadata.Capability) bool { return m.Can(k.Name) > k.Newest })
}

// version is what the node says of its software.
func (c *Config) version() string { return cmp.Or(c.Version, Version()) }
