package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/kv/feedera"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/internal/node/backup"
	"github.com/ringcore/ringcore/internal/node/indexes"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/keyview"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/services/stream"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Capability implements ringcore.Node.Capability.
func (n *Node) Capability(name string) int {
	if c := n.core.Load(); c != nil {
		return c.capability(name)
	}
	return 0
}

// inUse holds the capability versions in use in one State.
type inUse struct {
	state    *metadata.State
	versions map[string]int
}

// capabilities caches the versions in use, so that a lookup need not scan all members.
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
			last.versions[k.Name] = min(st.InUse(k), k.Newest) // the State may describe an earlier binary
		}
		for _, id := range c.indexes.All {
			last.versions[id.Damaged()] = indexes.Repair(st, id)
			if indexes.Complete(st, id) {
				last.versions[id.Complete()] = 1
			}
		}
		c.caps.last.Store(last)
	}
	return last.versions[name]
}

// capabilities returns the built-in capabilities, c.Capabilities and those of the services, capped by c.Hold.
func (c *Config) capabilities() ([]metadata.Capability, error) {
	all := append([]metadata.Capability{
		metadata.Metadata(),
		{Name: metadata.ExactCapability, Newest: 1, Lasting: true},
		{Name: lack.WatermarksCapability, Newest: 1, Lasting: true},
		{Name: metadata.DeferredCapability, Newest: 2, Lasting: true},
		{Name: metadata.DeliveryCapability, Newest: 2},
		{Name: clustertime.Capability, Newest: 1},
		{Name: backup.Capability, Newest: 2},
		{Name: codec.BrowseCapability, Newest: 1},
		{Name: codec.ProgramCapability, Newest: 2},
		{Name: feedera.Capability, Newest: 1},
		{Name: stream.Capability, Newest: 1},
		{Name: view.ObserveCapability, Newest: 1},
		{Name: view.PlanCapability, Newest: 1},
		{Name: enduser.Capability, Newest: enduser.MarksErrors},
		{Name: wire.RestoreCapability, Newest: backup.WholeKeysVersion},
		{Name: view.SlownessCapability, Newest: 1},
		{Name: wire.FollowCapability, Newest: 1},
		{Name: header.JSONCapability, Newest: 1},
		{Name: header.LeaderCapability, Newest: 1},
		{Name: keyview.Capability, Newest: 1},
		{Name: question.Capability, Newest: 1},
		{Name: calltrace.Capability, Newest: calltrace.StateVersion},
		{Name: taskcall.Capability, Newest: taskcall.NumberedVersion},
		{Name: taskcall.OptionsCapability, Newest: 1},
		{Name: permits.Capability, Newest: permits.RecordsVersion},
		{Name: work.Capability, Newest: 1},
		{Name: work.TimeoutCapability, Newest: 1},
		{Name: runcalls.RerunCapability, Newest: 1},
		{Name: runcalls.EventsCapability, Newest: 1},
		{Name: runcalls.TimeoutCapability, Newest: 1},
		{Name: runcalls.ExecutionsCapability, Newest: 1},
		{Name: runcalls.BranchesCapability, Newest: 1},
		{Name: runcalls.LabelsCapability, Newest: 1},
		{Name: metadata.PauseCapability, Newest: 1},
		{Name: leaders.Capability, Newest: 1},
		{Name: membercaps.LogReplacement, Newest: 1},
	}, c.Capabilities...)
	all = append(all, c.serviceCapabilities()...)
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
		if release.Supported(release.Current, name) > 0 { // one set of holds serves programs with and without workflows
			continue
		}
		return nil, fmt.Errorf("hold %s: this version knows no such capability: check the name, or remove the hold if you have rolled back", name)
	}
	return append(all, metadata.Capability{Name: release.Capability, Newest: release.Current}), nil
}

// NewestVersions returns the version of each capability that a cluster uses if all its nodes have c.
func NewestVersions(c Config) (map[string]int, error) {
	all, err := c.capabilities()
	versions := make(map[string]int)
	for _, k := range all {
		versions[k.Name] = k.Newest
	}
	return versions, err
}

// serviceCapabilities returns those of typed.Versioned and typed.Capability. Several services may declare the same.
func (c *Config) serviceCapabilities() []metadata.Capability {
	var all []metadata.Capability
	for _, s := range c.Services {
		if s.New == nil {
			continue // the host refuses it
		}
		stored, _ := schema.Of(s)
		for _, name := range stored.Capabilities(s.Name) {
			all = append(all, metadata.Capability{Name: name, Newest: 1})
		}
		for _, name := range declaredCapabilities(s) {
			if k := (metadata.Capability{Name: name, Newest: 1}); !slices.Contains(all, k) {
				all = append(all, k)
			}
		}
	}
	return all
}

func declaredCapabilities(s vnodes.Service) []string {
	if vnode, ok := s.New(0).(optional.CapabilityDeclarer); ok {
		return vnode.DeclaredCapabilities()
	}
	return nil
}

// downgradePending reports whether the metadata still lists newer capabilities for this node than
// it supports. Peers may use them until that is corrected, so the node is not ready.
func (c *core) downgradePending() bool {
	m, ok := c.meta.State().Member(c.self.ID)
	lostIndex := func(name string) bool { return index.IsCapability(name) && c.self.Can(name) < m.Can(name) }
	if ok && slices.ContainsFunc(m.Names(), lostIndex) { // peers still take that index for complete
		return true
	}
	return ok && slices.ContainsFunc(c.caps.own, func(k metadata.Capability) bool { return m.Can(k.Name) > k.Newest })
}

// version returns the software version that the node reports.
func (c *Config) version() string { return cmp.Or(c.Version, Version()) }

// exact reports whether a bucket of the key/value service is exact. The empty one holds the records of
// transactions, which may outlive the last exact bucket.
func (c *core) exact(bucket string) bool {
	if bucket == "" {
		return c.capability(metadata.ExactCapability) > 0
	}
	return c.meta.Ring().Exact(bucket)
}
