package slot

import (
	"github.com/ringcore/ringcore/vnodes/storage"
)

// An Observer is how a feature learns what happens to one vnode. All fields are optional. A counter of writes is:
//
//	slots.Register(func(*slot.Vnode) slot.Observer {
//		return slot.Observer{AfterAppend: func(w []storage.Write) { count.Add(int64(len(w))) }}
//	})
//
// Observers are called in the order of their registration. They are called with the vnode's turn
// held, so they must not wait for its worker. Writes may be empty, and are valid only during the call.
type Observer struct {
	// State is what the feature keeps for the vnode. [StateOf] finds it by its type.
	State any

	// Duty is set by the one observer that calls the vnode's WhileLeading. Its methods have their own rules.
	Duty Duty

	// Executed is shown a command that has succeeded on this replica, and may add to its writes. They are in the store,
	// or in the log, when the turn ends. An error fails the command.
	Executed func(Command) error

	// BeforeAppend is told of writes of any origin, while the store still has the records that they replace. The
	// store will call done, on any goroutine, when they are durable or have failed. BeforeAppend returns done, or a
	// function that calls it.
	BeforeAppend func(writes []storage.Write, done func(error)) func(error)
	// AfterAppend is told of the same writes once the store has them. They may not be durable yet, but a
	// Store.Sync that begins now waits for them.
	AfterAppend func(writes []storage.Write)

	// BeforeInstall is shown a [Copy] that is about to become the vnode's file. Its records are never appended.
	// An error prevents that.
	BeforeInstall func(copied storage.Store) error

	// GateChanged is told of each new gate, before held requests meet it.
	GateChanged func(*Gate)
	// Stopped is called once, when the worker has run its last message.
	Stopped func()
}

// Register has observe make an Observer for every vnode, fallbacks included. It must be called before the first vnode
// starts. observe runs under the table's lock, before the vnode's worker: it must use neither the table nor the store.
func (t *Table) Register(observe func(*Vnode) Observer) {
	t.registered = append(t.registered, observe)
}

// StateOf returns the State of type *T among v's observers, or nil. It takes no lock.
func StateOf[T any](v *Vnode) *T {
	for _, state := range v.observers.states {
		if state, ok := state.(*T); ok {
			return state
		}
	}
	return nil
}

// observers is the observers of one vnode. It does not change once the worker has started.
type observers struct {
	all  []Observer
	duty Duty

	// What every write meets, without that which is nil.
	states       []any
	executed     []func(Command) error
	beforeAppend []func([]storage.Write, func(error)) func(error)
	afterAppend  []func([]storage.Write)
}

func (s *observers) add(o Observer) {
	s.all = append(s.all, o)
	if o.Duty != nil {
		s.duty = o.Duty
	}
	if o.State != nil {
		s.states = append(s.states, o.State)
	}
	if o.Executed != nil {
		s.executed = append(s.executed, o.Executed)
	}
	if o.BeforeAppend != nil {
		s.beforeAppend = append(s.beforeAppend, o.BeforeAppend)
	}
	if o.AfterAppend != nil {
		s.afterAppend = append(s.afterAppend, o.AfterAppend)
	}
}

func (s *observers) beforeInstall(copied storage.Store) error {
	for _, o := range s.all {
		if o.BeforeInstall == nil {
			continue
		}
		if err := o.BeforeInstall(copied); err != nil {
			return err
		}
	}
	return nil
}

func (s *observers) gateChanged(g *Gate) {
	for _, o := range s.all {
		if o.GateChanged != nil {
			o.GateChanged(g)
		}
	}
}

func (s *observers) stopped() {
	for _, o := range s.all {
		if o.Stopped != nil {
			o.Stopped()
		}
	}
}
