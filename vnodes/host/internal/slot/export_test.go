package slot

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/held"
	"github.com/ringcore/ringcore/vnodes/host/internal/inbox"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// openSlotStore wraps a store that is open already.
func openSlotStore(st storage.Store) *slotstore.Store {
	s := new(slotstore.Store)
	s.Use(st)
	return s
}

const (
	InboxSize = inbox.Size
	HeldMax   = held.Max
	StopEvery = stopEvery
)

func (t *Table) Mutex() *sync.Mutex { return &t.mu }
func (t *Table) Stopping() bool     { return t.stopping.Load() }

func (v *Vnode) InboxLen() int                 { return v.inbox.Len() }
func (v *Vnode) Turns() uint32                 { return v.inbox.Progress.Turns() }
func (v *Vnode) Queued() int32                 { return v.inbox.Outstanding() }
func (v *Vnode) Outdated() bool                { return v.outdated() }
func (v *Vnode) Promptly(r *wire.Request) bool { return v.promptly(r) }
func (v *Vnode) RetractNothing()               { (&running{v: Turn{v}}).Retract() }

// FallbackTx returns the Tx of a command in a fallback that holds the records of st.
func FallbackTx(e *env.Env, st storage.Store) *vnodes.Tx {
	v := &Vnode{env: e, Service: new(service.Service), ID: service.VnodeID{Fallback: "0000000000000002"}, Store: openSlotStore(st)}
	return Turn{v}.newCommand(nil).tx.user("", nil)
}

// FollowRings returns what installs a ring at a node, and what tells until when a service's commands may have run without a log.
func FollowRings(node ring.NodeID) (install func(*ring.Ring), unloggedUntil func() time.Time) {
	svc := new(service.Service)
	t := &Table{Env: new(env.Env), installed: new(ring.Ring), unlogged: &unloggedServices{byID: map[uint32]unlogged{}}}
	t.Node = node
	install = func(r *ring.Ring) {
		t.noteNewLogs(svc, r)
		t.installed = r
	}
	return install, func() time.Time { return t.unlogged.of(svc).sole }
}

// Goroutines counts those of the workers.
func (t *Table) Goroutines() int { return len(t.allShifts()) }
