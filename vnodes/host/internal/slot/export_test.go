package slot

import (
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// openSlotStore wraps a store that is open already.
func openSlotStore(st storage.Store) *Store {
	s := new(Store)
	s.inner.Store(&st)
	return s
}

const (
	InboxSize = inboxSize
	HeldMax   = heldMax
	StopEvery = stopEvery
)

func (t *Table) Mutex() *sync.Mutex { return &t.mu }
func (t *Table) Stopping() bool     { return t.stopping.Load() }

func (v *Vnode) InboxLen() int                 { return v.inbox.len() }
func (v *Vnode) Turns() uint32                 { return v.turns.Load() }
func (v *Vnode) Queued() int32                 { return v.queued.Load() }
func (v *Vnode) Outdated() bool                { return v.outdated() }
func (v *Vnode) Promptly(r *wire.Request) bool { return v.promptly(r) }
func (v *Vnode) RetractNothing()               { (&running{v: v}).Retract() }

// FallbackTx returns the Tx of a command in a fallback that holds the records of st.
func FallbackTx(e *env.Env, st storage.Store) *vnodes.Tx {
	v := &Vnode{env: e, Service: new(service.Service), ID: service.VnodeID{Fallback: "0000000000000002"}, Store: openSlotStore(st)}
	return (&txn{v: v, command: &running{v: v}}).user("", nil)
}

// Goroutines counts those of the workers.
func (t *Table) Goroutines() int { return len(t.allShifts()) }
