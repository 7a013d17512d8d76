package slot

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// A log has no trace of the commands that ran before it was in use. This file tells which retries may be of those.

// unlogged says until when this node may have run commands of a service without the log that they use now.
type unlogged struct {
	sole   time.Time // the service had one replica
	quorum time.Time // one of its exact buckets was a quorum bucket
}

// unloggedServices outlasts a resize, as the logs' memory of recent calls does.
type unloggedServices struct {
	mu   sync.Mutex // held to read or change an entry
	byID map[uint32]unlogged
}

func (u *unloggedServices) of(svc *service.Service) unlogged {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byID[svc.ID]
}

// ShareUnlogged makes t know what the table that it succeeds knows of new logs. Call it before t is in use.
func (t *Table) ShareUnlogged(predecessor *Table) { t.unlogged = predecessor.unlogged }

// noteNewLogs records which commands use a log in the ring r, and did not in the installed one. mu is held.
func (t *Table) noteNewLogs(svc *service.Service, r *ring.Ring) {
	old := t.installed
	if old.Epoch == 0 {
		return
	}
	t.unlogged.mu.Lock()
	defer t.unlogged.mu.Unlock()
	until := t.unlogged.byID[svc.ID]
	if svc.Replicas(old) == 1 && svc.Replicas(r) > 1 {
		until.sole = time.Now()
	}
	for _, mode := range r.Policy.Buckets {
		if svc.Name == t.Config.BucketService && mode.Exact && mode.Since > old.Epoch {
			until.quorum = time.Now()
		}
	}
	t.unlogged.byID[svc.ID] = until
}

// MayHaveBypassedLog reports whether r is the retry of a command that must not run twice, and whose first try may have
// run without the log.
func (v *Vnode) MayHaveBypassedLog(r *wire.Request) bool {
	until := v.table.unlogged.of(v.Service)
	switch {
	case r.Call.Flags&(wire.CallBatch|wire.CallRestore) != 0: // a batch needs a log, and a restore may run twice
		return false
	case r.FirstSent.Before(until.sole):
		return true
	case !v.Service.Reads(r.Call.Body): // a quorum bucket repeats blind commands too
		return false
	case r.FirstSent.Before(until.quorum):
		return true
	}
	olderThanProcess := !v.env.KnowsLeaps(time.Since(r.FirstSent))
	return olderThanProcess && v.Store.MaxTime() != 0 // an earlier process may have seen such a change
}
