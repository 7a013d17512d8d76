package cut

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// observer copies each write of one vnode into its tails: the buffers of recent writes, one for each backup or archive
// in progress.
type observer struct {
	part *Part
	v    *slot.Vnode
	open *quiesce.Tracker
	gaps atomic.Uint32 // counts the events that invalidate tails: failed appends, and states in which a copy may replace the records
}

// observe returns the observer of v.
func (c *Part) observe(v *slot.Vnode) slot.Observer {
	o := &observer{part: c, v: v, open: quiesce.Of(v)}
	// Package quiesce counts the writes of transactions and deliveries. A session reads that count after it has marked
	// a tail, and relies on it to include all such writes in the tail. So quiesce must see each write before this
	// observer does.
	if o.open == nil {
		panic("cut: quiesce must be registered first")
	}
	if v.ID.Fallback != "" {
		return slot.Observer{BeforeAppend: o.noteHints}
	}
	return slot.Observer{State: o, BeforeAppend: o.note, GateChanged: o.noteGate}
}

// breaksOf returns a counter that changes whenever v's tails may have stopped matching its records: an append has
// failed, or the records are being copied from another replica.
func breaksOf(v *slot.Vnode) uint32 {
	o := slot.StateOf[observer](v)
	return o.gaps.Load() + o.open.Failures()
}

// note adds writes to the slot's tails before the store has them, so that nothing is acknowledged that a tail lacks.
func (o *observer) note(writes []storage.Write, done func(error)) func(error) {
	noted := false
	for _, rd := range *o.part.readers.Load() {
		tails := rd.tailsOf(o.v)
		if tails == nil {
			continue
		}
		if t := tails.own.Load(); t != nil && t.v == o.v {
			t.appends.Store(o.v.Store.AppendCount() + 1)
			t.add(rd, writes)
			noted = true
		}
	}
	if !noted {
		return done
	}
	return func(err error) {
		if err != nil {
			o.gaps.Add(1)
		}
		done(err)
	}
}

// noteHints collects, for the archive, the writes that this vnode accepts on behalf of a replica that is down (hinted
// handoff). A service with one replica does not need that: its replica fetches its hints before it can be read.
func (o *observer) noteHints(writes []storage.Write, done func(error)) func(error) {
	for _, rd := range *o.part.readers.Load() {
		tails := rd.tailsOf(o.v)
		if tails != nil && rd.archive && o.v.Service.Replicas(o.part.Rings.Ring()) > 1 {
			tails.hints.add(rd, writes)
		}
	}
	return done
}

// noteGate invalidates the tails when the replica enters a state in which it may receive a copy of another. Copied
// records do not pass through note.
func (o *observer) noteGate(g *slot.Gate) {
	if g.TakesCopy() {
		o.gaps.Add(1)
	}
}
