package env

import (
	"maps"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A service is idle if this node has run it, and its program now lacks it. The journal remembers it. Its
// files, hint leases and staged data are kept until it runs again or the cluster removes it. Meanwhile no
// slot moves to or from this node, and no GC watermark rises.

// IsIdle reports whether the named service is idle.
func (e *Env) IsIdle(name string) bool {
	_, known := e.Journal.Get(journal.ReplicasPrefix + name)
	return known && e.Services[wire.ServiceID(name)] == nil
}

// IdleServices returns the idle services, sorted by name.
func (e *Env) IdleServices() (all []*service.Service) {
	for _, name := range e.Journal.Keys(journal.ReplicasPrefix) {
		if e.IsIdle(name) {
			value, _ := e.Journal.Get(journal.ReplicasPrefix + name)
			n, _ := strconv.Atoi(string(value)) // PinReplicas reports damage when the service runs
			all = append(all, service.Bare(name, n))
		}
	}
	return all
}

// AllServices returns the idle and the running services.
func (e *Env) AllServices() []*service.Service {
	return slices.AppendSeq(e.IdleServices(), maps.Values(e.Services))
}

// CheckNoneIdle fails if a service is idle. The Registry may not know that yet.
func (e *Env) CheckNoneIdle() error {
	if idle := e.IdleServices(); len(idle) > 0 {
		return wire.Errorf(wire.Refused, "service %s is not running on node %s", idle[0].Name, e.Node)
	}
	return nil
}

// restoreInventory writes what the node has declared into a new journal, so that a node that has lost its
// files still knows its idle services, and does not repeat a removal.
func (e *Env) restoreInventory() error {
	v := e.Config.Registry.Declared()
	changes := []storage.Change{storage.Raise(journal.RemovedKey, uint64(v.Removed))}
	for _, services := range []map[string]int{v.Running, v.Idle} {
		for name, n := range services {
			changes = append(changes, storage.Change{Key: journal.ReplicasPrefix + name, Value: []byte(strconv.Itoa(n))})
		}
	}
	return <-e.Journal.Apply(changes...)
}
