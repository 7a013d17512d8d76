package slot

import (
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Transactions and messages span partitions. Each kind has an open record, which exists in some partition while an
// operation is under way; see vnodes.Spanner. A slot without open records is drained. That is read from the records
// and the log, so it needs no leader. Holding new operations only helps the slots to get there.

// openRecord follows one open record of a slot.
type openRecord struct {
	key   string
	state atomic.Uint64 // 0 until it is known; then its writes since the vnode's start, times recordStates, plus a state
}

const (
	recordAbsent = 1 + iota
	recordPresent
	recordStates
)

func openRecordsOf(svc *service.Service) (all []openRecord) {
	if svc.Plain {
		all = append(all, openRecord{key: hidden.SendingKey})
	}
	if svc.Spanner != nil {
		all = append(all, openRecord{key: string(svc.Spanner.OpenRecord())})
	}
	return all
}

func recordState(present bool) uint64 {
	if present {
		return recordPresent
	}
	return recordAbsent
}

// noteOpenRecords precedes the append of writes, and reports whether they have an open record. Worker only.
func (v *Vnode) noteOpenRecords(writes []storage.Write) (some bool) {
	for i := range v.open {
		o := &v.open[i]
		for j := range writes {
			if string(writes[j].Key) == o.key {
				o.written(!writes[j].Record.Deleted())
				some = true
			}
		}
	}
	return some
}

func (o *openRecord) written(present bool) {
	o.state.Store((o.state.Load()/recordStates+1)*recordStates + recordState(present))
}

// rereadOpenRecords asks the store which open records there are. Worker only.
func (v *Vnode) rereadOpenRecords() {
	for i := range v.open {
		r, ok, err := v.Store.Latest([]byte(v.open[i].key))
		v.open[i].written(err != nil || ok && !r.Deleted())
	}
}

// Spanning reports whether the slot is drained, and counts the writes to its open records. If it is drained at two
// calls with the same count, this replica has taken no step of a spanning operation in between.
func (v *Vnode) Spanning() (drained bool, writes uint64) {
	drained = true
	for i := range v.open {
		o := &v.open[i]
		if l := v.Log(); l != nil && l.Unfinished() && l.Writes([]byte(o.key)) { // first: a write goes from there to the records
			drained = false
		}
		if o.state.Load() == 0 {
			if r, ok, err := v.Store.Get([]byte(o.key)); err == nil { // the store reports its damage
				o.state.CompareAndSwap(0, recordState(ok && !r.Deleted()))
			}
		}
		state := o.state.Load()
		drained, writes = drained && state%recordStates == recordAbsent, writes+state/recordStates
	}
	return drained, writes
}

// Drained reports whether neither the slot's records nor its log have an open record.
func (v *Vnode) Drained() bool {
	drained, _ := v.Spanning()
	return drained
}

// spanHold is the state of HoldSpanning.
type spanHold struct {
	released atomic.Pointer[chan struct{}] // nil without a hold

	mu      sync.Mutex // held to change released and what follows
	holders int
	waiting map[*Vnode]struct{} // those that hold a request

	lull      lull
	restoring restoring
}

// HoldSpanning makes new transactions and new batches of messages wait, until every hold has been released. Those
// under way go on. release may be called twice.
func (t *Table) HoldSpanning() (release func()) {
	h := &t.spanHold
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.holders++; h.holders == 1 {
		h.released.Store(new(make(chan struct{})))
		h.waiting = make(map[*Vnode]struct{})
	}
	return sync.OnceFunc(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.holders--; h.holders > 0 {
			return
		}
		close(*h.released.Swap(nil))
		for v := range h.waiting {
			v.Post((*Vnode).RetryHeld)
		}
		h.waiting = nil
	})
}

// HoldEnds returns a channel that is closed when the present hold ends, nil if there is none.
func (t *Table) HoldEnds() <-chan struct{} {
	if ends := t.spanHold.released.Load(); ends != nil {
		return *ends
	}
	return nil
}

// retryAfterHold gives the vnode's held requests another try when the hold has ended. Worker only.
func (v *Vnode) retryAfterHold() {
	h := &v.table.spanHold
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.holders == 0 { // it has ended since the verdict
		v.Post((*Vnode).RetryHeld)
		return
	}
	h.waiting[v] = struct{}{}
}
