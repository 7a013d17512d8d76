package host

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// stamper issues the stamps of writes.
//
// A fallback for a slot with one replica lacks the owner's records and must stamp above
// them, so it stamps ahead of all clocks. Such stamps move no clock, or other services'
// writes would be stamped further ahead than their replicas accept. They are overtaken
// record by record instead. An owner that receives them waits until the clocks have nearly
// caught up, so that the next fallback stamps above its writes again.
type stamper struct {
	clock *Clock
	now   func() time.Time
	rings Rings

	soleTime atomic.Uint64 // the newest time seen in records of a service with one replica

	mu           sync.Mutex
	lastFallback uint64 // the newest time issued as a fallback
}

// fallbackLead is how far a fallback stamps ahead of its wall clock. The owner's stamps may be
// maxClockAhead ahead of the owner's wall clock, which may be as far ahead of this one.
const fallbackLead = 2 * maxClockAhead

// replicated issues a stamp newer than have for a service with several replicas.
func (sp *stamper) replicated(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	t, err := sp.clock.Now()
	if err == nil && t <= have.Time {
		sp.clock.ObserveTrusted(have.Time)
		t, err = sp.clock.Now()
	}
	if err == nil {
		t, err = after(have.Time, t)
	}
	return vnodes.Stamp{Time: t, Node: sp.clock.node, ID: id}, err
}

// fallback issues a stamp newer than have for a write taken as a fallback. It does not advance
// the clock, or fallbacks would drive each other further ahead.
func (sp *stamper) fallback(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	t, err := sp.clock.Now()
	if err != nil {
		return vnodes.Stamp{}, err
	}
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.lastFallback = max(t, clockTime(sp.now())+clockSpan(fallbackLead), sp.lastFallback+1)
	at, err := after(have.Time, sp.lastFallback)
	return vnodes.Stamp{Time: at, Node: sp.clock.node, ID: id}, err
}

// sole issues a stamp newer than have for a slot with one replica. If have is a fallback's,
// only this record is stamped ahead.
func (sp *stamper) sole(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	t, err := sp.clock.Now()
	if err == nil {
		t, err = after(have.Time, t)
	}
	return vnodes.Stamp{Time: t, Node: sp.clock.node, ID: id}, err
}

// observe moves the clock past a time seen in records of svc, unless it may be a fallback's.
func (sp *stamper) observe(svc *service, t uint64) {
	if svc.replicas(sp.rings.Ring()) == 1 {
		sp.observeSole(t)
		return
	}
	sp.clock.ObserveTrusted(t)
}

// observeSole records a time seen in records of a service with one replica. A time beyond
// farAhead is ignored, so that other records need not wait for it.
func (sp *stamper) observeSole(t uint64) {
	for t <= clockTime(sp.now())+clockSpan(farAhead) {
		have := sp.soleTime.Load()
		if t <= have || sp.soleTime.CompareAndSwap(have, t) {
			return
		}
	}
}

// soleLead is how far the newest such time is ahead of the wall clock; 0 if it is not.
func (sp *stamper) soleLead() time.Duration {
	met, wall := sp.soleTime.Load(), clockTime(sp.now())
	if met <= wall {
		return 0
	}
	return time.Duration((met-wall)>>16+1) * time.Millisecond
}

// A clock that was wrong leaves records stamped in the future. No clock follows them. A
// write that replaces one is stamped just above it and flagged, so that replicas accept it
// while they still refuse a coordinator whose own clock is ahead.

// lowest is what a write's stamp must exceed: the record that it replaces, what another
// replica is known to hold, and the GC watermark.
func (v *vnode) lowest(have vnodes.Stamp, above uint64) vnodes.Stamp {
	have.Time = max(have.Time, above, v.tooOld(newWrite))
	return have
}

// ahead reports whether one of the writes is stamped later than this node's time.
func (v *vnode) ahead(writes []storage.Write) bool {
	now := clockTime(v.env.now())
	for i := range writes {
		if writes[i].Record.Stamp.Time > now {
			return true
		}
	}
	return false
}

// Retract implements wire.Written. It is called when the other replicas refuse the command's
// stamps because this node's clock is ahead. The writes that are still current here are
// restamped just above what they replaced, so that they hide neither later writes nor a retry
// through another coordinator.
func (x *running) Retract() {
	x.v.post(func(v *vnode) { v.retract(x.tx.writes, x.tx.replaced) })
}

// retract does the work of Retract. Worker only.
func (v *vnode) retract(writes []storage.Write, replaced []vnodes.Stamp) {
	var changed []storage.Write
	for i, w := range writes {
		have, ok, err := v.store.Latest(w.Key)
		if err != nil || !ok || have.Stamp != w.Record.Stamp {
			continue // a newer write has come meanwhile
		}
		w.Record.Stamp.Time = v.lowest(replaced[i], 0).Time + 1
		changed = append(changed, w)
	}
	v.append(changed, func(err error) {
		if err != nil {
			v.env.log.Warn("writes that are ahead of the time not stamped anew", "partition", v.id.partition, "items", len(changed), "err", err)
		}
	})
}
