package cut

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/host/internal/quiesce"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// observer adds the writes of one vnode to the tails.
type observer struct {
	part *Part
	v    *slot.Vnode
	open *quiesce.Tracker
	gaps atomic.Uint32 // failed appends that a tail has, and gates that let the slot be filled
}

// observe returns the observer of v.
func (c *Part) observe(v *slot.Vnode) slot.Observer {
	o := &observer{part: c, v: v, open: quiesce.Of(v)}
	// A session marks a tail and then asks for the count of spanning steps. That count includes every step in the
	// marked tail only because quiesce is told of a write first.
	if o.open == nil {
		panic("cut: quiesce must be registered first")
	}
	if v.ID.Fallback != "" {
		return slot.Observer{BeforeAppend: o.noteHints}
	}
	return slot.Observer{State: o, BeforeAppend: o.note, GateChanged: o.noteGate}
}

// breaksOf changes whenever what was noted of v's writes may differ from what its records get: the slot is being
// filled, or an append has failed.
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

// noteHints adds the writes of a fallback to the archive's tail. A service with one replica needs none: its slot
// collects its hints before it is read.
func (o *observer) noteHints(writes []storage.Write, done func(error)) func(error) {
	for _, rd := range *o.part.readers.Load() {
		tails := rd.tailsOf(o.v)
		if tails != nil && rd.archive && o.v.Service.Replicas(o.part.Rings.Ring()) > 1 {
			tails.hints.add(rd, writes)
		}
	}
	return done
}

// noteGate breaks the tails of a slot that may get a copy, whose records are never appended.
func (o *observer) noteGate(g *slot.Gate) {
	if g.TakesCopy() {
		o.gaps.Add(1)
	}
}
