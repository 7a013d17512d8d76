package quiesce

import (
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/slotstore"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Register has the table's vnodes keep track of their open records.
func Register(slots *slot.Table) {
	slots.Register(func(v *slot.Vnode) slot.Observer {
		t := &Tracker{v: v}
		if v.Service.Plain {
			t.records = append(t.records, openRecord{key: hidden.SendingKey})
		}
		if v.Service.Spanner != nil {
			t.records = append(t.records, openRecord{key: string(v.Service.Spanner.OpenRecord())})
		}
		// Before the append, not after: whoever can see a step's writes must find the step counted.
		return slot.Observer{State: t, BeforeAppend: t.note, BeforeInstall: t.noteCopy}
	})
}

// Tracker knows the open records of one vnode.
type Tracker struct {
	v        *slot.Vnode
	records  []openRecord
	failures atomic.Uint32
}

// Of returns the tracker of v.
func Of(v *slot.Vnode) *Tracker { return slot.StateOf[Tracker](v) }

// Quiescent reports whether neither the slot's records nor its log have an open record.
func (t *Tracker) Quiescent() bool {
	quiescent, _ := t.Status()
	return quiescent
}

// Status is Quiescent, and counts the writes to the open records. If the slot is quiescent at two calls with the same
// count, this replica has taken no step of a spanning operation in between. The first call reads the store.
func (t *Tracker) Status() (quiescent bool, steps uint64) {
	quiescent = true
	for i := range t.records {
		o := &t.records[i]
		// A write goes from the log to the records, so asking in that order cannot miss it.
		if t.inLog(o) {
			quiescent = false
		}
		state, writes := o.load(t.v.Store)
		if state != absent {
			quiescent = false
		}
		steps += writes
	}
	return quiescent, steps
}

// Awaited returns the services to which the slot has batches of messages under way. only says that nothing else keeps it
// from being quiescent. The answer is valid if Status counts the same steps before and after.
func (t *Tracker) Awaited() (services []uint32, only bool) {
	only = true
	for i := range t.records {
		o := &t.records[i]
		if t.inLog(o) {
			only = false
		}
		o.mu.Lock()
		services = append(services, o.targets...)
		if o.word.Load()%states != absent && len(o.targets) == 0 {
			only = false
		}
		o.mu.Unlock()
	}
	return services, only
}

// inLog reports whether the unapplied part of the log writes o.
func (t *Tracker) inLog(o *openRecord) bool {
	l := t.v.Log()
	return l != nil && l.Unfinished() && l.Writes([]byte(o.key))
}

// Failures counts the failed appends of open records. Status may have reported those as written.
func (t *Tracker) Failures() uint32 { return t.failures.Load() }

// note counts the open records among writes, and corrects their state if the append fails. Worker only.
func (t *Tracker) note(writes []storage.Write, done func(error)) func(error) {
	noted := false
	for i := range t.records {
		o := &t.records[i]
		for j := range writes {
			if string(writes[j].Key) == o.key {
				o.written(!writes[j].Record.Deleted(), writes[j].Record)
				noted = true
			}
		}
	}
	if !noted {
		return done
	}
	return func(err error) {
		if err != nil {
			t.failures.Add(1)
			t.v.Post(t.reread)
		}
		done(err)
	}
}

// reread asks the store which open records there are. One that cannot be read counts as present.
func (t *Tracker) reread(v slot.Turn) {
	for i := range t.records {
		o := &t.records[i]
		r, ok, err := v.Store.Latest([]byte(o.key))
		o.written(err != nil || ok && !r.Deleted(), r)
	}
}

// noteCopy counts the open records of a copy, as if they were appended. Worker only.
func (t *Tracker) noteCopy(copied storage.Store) error {
	for i := range t.records {
		o := &t.records[i]
		r, ok, err := copied.Get([]byte(o.key))
		if err != nil {
			return err
		}
		if ok {
			o.written(!r.Deleted(), r)
		}
	}
	return nil
}

// openRecord is what is known of one open record.
type openRecord struct {
	key  string
	word atomic.Uint64 // writes since the vnode's start * states + state, so that both are read at one moment

	mu      sync.Mutex // held to write word, and to use targets
	targets []uint32   // the services of the batches that it lists
}

// The states of an open record.
const (
	unknown = iota
	absent
	present
	states
)

func stateOf(exists bool) uint64 {
	if exists {
		return present
	}
	return absent
}

// written counts a write, after which the record exists or not. Worker only.
func (o *openRecord) written(exists bool, r vnodes.Record) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.set(o.word.Load()/states+1, exists, r)
}

// found notes what the store has, unless a write has come in between.
func (o *openRecord) found(exists bool, r vnodes.Record) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.word.Load() == unknown {
		o.set(0, exists, r)
	}
}

// set replaces what is known. mu is held.
func (o *openRecord) set(writes uint64, exists bool, r vnodes.Record) {
	o.word.Store(writes*states + stateOf(exists))
	o.targets = o.targets[:0]
	if exists && o.key == hidden.SendingKey {
		o.targets = messages.AppendTargets(o.targets, r.Value)
	}
}

// load returns the record's state and the count of its writes. It asks st while the state is unknown.
func (o *openRecord) load(st *slotstore.Store) (state, writes uint64) {
	if o.word.Load() == unknown {
		if r, ok, err := st.Get([]byte(o.key)); err == nil { // the store reports its damage
			o.found(ok && !r.Deleted(), r)
		}
	}
	word := o.word.Load()
	return word % states, word / states
}
