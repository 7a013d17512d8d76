package leading

import (
	"maps"
	"sync"

	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Nobody can tell what a user's vnode holds in its fields. So its memory counts as unsaved from the beginning of a call of
// WhileLeading, until a call has been asked to resign and has returned nil in time. A call that ends in any other way loses nothing
// by that, since the vnode may stay and get another call. The loss comes when the vnode is outdated or ceases to lead, and
// loseMemory is the one place that reports it.

// memory is what a duty knows of its vnode's fields. The zero value is saved.
type memory struct {
	unsaved bool
	missed  slot.Loss // why the last call has not saved, if that is its own fault
}

// LossMessage is the message with which a loss is logged.
const LossMessage = "WhileLeading has not resigned, so what its vnode held only in memory is lost"

// beginCall notes that t's call is about to begin. It reports false if t was interrupted meanwhile.
func (d *duty) beginCall(t *tenure) (begins bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if t.ctx.Err() != nil {
		return false
	}
	d.memory = memory{unsaved: true}
	return true
}

// endCall notes that t's call has returned err, and reports whether t was interrupted before that.
func (d *duty) endCall(t *tenure, err error) (interrupted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case t.ctx.Err() != nil:
		return true
	case err == nil && t.asked.Load():
		d.memory = memory{}
	default:
		d.memory.missed = slot.Loss{Cause: slot.FunctionFailed, Err: err}
	}
	return false
}

// missGrace interrupts t, whose call has not returned in time. It reports false if that has come too late, or no call has begun.
func (d *duty) missGrace(t *tenure) (missed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	missed = t.ctx.Err() == nil && t.bound.Load() && d.memory.unsaved
	loss := slot.Loss{Cause: slot.ResignedLate}
	t.interrupt(loss)
	if missed {
		d.memory.missed = loss
	}
	return missed
}

// loseMemory counts and logs the loss of unsaved memory. mu is held.
func (d *duty) loseMemory(loss slot.Loss) {
	if !d.memory.unsaved {
		return
	}
	if d.memory.missed.Cause != "" {
		loss = d.memory.missed
	}
	d.memory = memory{}
	d.part.losses.add(LossKind{d.v.Service.Name, loss.Cause})
	attrs := []any{"service", d.v.Service.Name, "partition", d.v.ID.Partition, "cause", string(loss.Cause), "err", loss.String()}
	log := func() { d.part.env.Log.Warn(LossMessage, attrs...) }
	started := d.part.env.Tasks.Go(log) // the caller may hold the lock of the slot's log, and a logger may block
	if !started {
		log()
	}
}

// LossKind is what losses are counted by.
type LossKind struct {
	Service string
	Cause   slot.Cause
}

// lossCounts counts the losses since the host was opened.
type lossCounts struct {
	mu     sync.Mutex
	counts map[LossKind]int64
}

func (c *lossCounts) add(kind LossKind) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = make(map[LossKind]int64)
	}
	c.counts[kind]++
}

// Losses returns how often memory was lost. Each cause is there from the start, since Prometheus sees no increase in a new series.
func (l *Part) Losses() map[LossKind]int64 {
	all := make(map[LossKind]int64)
	for _, svc := range l.services {
		for cause := range slot.Causes {
			all[LossKind{svc.Name, cause}] = 0
		}
	}
	l.losses.mu.Lock()
	defer l.losses.mu.Unlock()
	maps.Copy(all, l.losses.counts)
	return all
}
