package leading

import (
	"cmp"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// duty is the state of one vnode's WhileLeading, and implements slot.Duty. It has at most one tenure at a time.
//
// A tenure begins under mu, and only if nobody has asked to resign. So whoever has asked, and then finds the duty
// resigned, knows that no call runs until that request ends.
type duty struct {
	part *Part
	v    *slot.Vnode

	mu        sync.Mutex // guards the fields below; in the lock order it comes after that of the slot's log
	current   *tenure    // nil between two
	memory    memory
	holds     int        // see Hold
	yieldsTo  time.Time  // see Resign
	retires   slot.Cause // see Retire; empty unless that waits for the current tenure
	notBefore time.Time  // the earliest beginning of the next tenure

	// Only the goroutine of the current tenure uses these.
	claims   system.Backoff // between tenures that have not got a token
	failures int            // calls in a row that have ended early
}

// dutyOf returns nil if v is nil, or its service has no WhileLeading.
func dutyOf(v *slot.Vnode) *duty {
	if v == nil {
		return nil
	}
	return slot.StateOf[duty](v)
}

// review begins a tenure on a replica that leads, or has it resign if this node or another is about to take the lead away. It
// reports whether there is nothing to wait for.
func (d *duty) review() (atRest bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	tries := d.part.env.Tries
	requested := d.part.isRequested(d.v)
	if d.current != nil {
		if requested || tries.Held() {
			d.current.resign()
		}
		return true
	}
	now := time.Now()
	held := requested || d.holds > 0 || d.part.holds.Load() > 0 || d.part.closed.Load()
	if held || now.Before(d.yieldsTo) || now.Before(d.notBefore) || !d.part.canSave(d.v) {
		return false
	}
	allowed := tries.BeginLeading()
	if !allowed {
		return true // the end of the drain wakes the part
	}
	t := newTenure(d)
	started := d.part.env.Tasks.Go(t.run)
	if !started {
		t.cancel()
		tries.EndLeading()
		return true
	}
	d.current = t
	return true
}

// pause has the current tenure resign, because its service is paused. A pause is an operator's brake, so the grace is short, unless
// the call has been resigning for another reason. It reports whether there is nothing to wait for. d may be nil.
func (d *duty) pause() (atRest bool) {
	t := d.tenure()
	if t == nil || t.ctx.Err() != nil {
		return true
	}
	if !t.asked.Load() {
		t.pausedAt = time.Now()
		t.resign()
	}
	if t.pausedAt.IsZero() {
		return true
	}
	grace := min(resignation.ShortGrace, t.Tries.Grace())
	if time.Since(t.pausedAt) < grace {
		return false
	}
	t.endGrace(grace, "a pause")
	return true
}

// finish notes that the current tenure is over, and that the next must wait for pause.
func (d *duty) finish(pause time.Duration) {
	d.mu.Lock()
	for d.retires != "" { // before the next tenure can begin
		cause := d.retires
		d.retires = ""
		d.mu.Unlock()
		d.v.MarkStale(slot.Loss{Cause: cause})
		d.mu.Lock()
	}
	d.current = nil
	d.notBefore = time.Now().Add(pause)
	d.mu.Unlock()
	d.part.Wake()
}

func (d *duty) tenure() *tenure {
	if d == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.current
}

func (d *duty) resigned() bool {
	t := d.tenure()
	return t == nil || t.released.Load()
}

// Resign implements slot.Duty.
func (d *duty) Resign(stayAway time.Duration) (done bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if until := time.Now().Add(stayAway); until.After(d.yieldsTo) {
		d.yieldsTo = until
	}
	if d.current == nil {
		return true
	}
	d.current.resign()
	return d.current.released.Load()
}

// Retire implements slot.Duty.
func (d *duty) Retire(cause slot.Cause) {
	d.mu.Lock()
	t := d.current
	if t != nil {
		d.retires = cmp.Or(d.retires, cause)
		t.resign()
	}
	d.mu.Unlock()
	if t == nil {
		d.v.MarkStale(slot.Loss{Cause: cause})
	}
}

// Hold implements slot.Duty.
func (d *duty) Hold() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.holds++
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.holds--
		d.part.Wake()
	})
}

// LeadChanged implements slot.Duty.
func (d *duty) LeadChanged(loss slot.Loss) {
	d.interrupt(loss)
	d.part.Wake()
}

// interrupt ends the context of the current tenure, if any, because the vnode will not lead again. d may be nil.
func (d *duty) interrupt(loss slot.Loss) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil {
		d.current.interrupt(loss)
	}
	d.loseMemory(loss)
}

// Outdated implements slot.Duty. A tenure that has no vnode yet goes on: its own claim may be replacing one.
func (d *duty) Outdated(loss slot.Loss) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil && d.current.bound.Load() {
		d.current.interrupt(loss)
	}
	d.loseMemory(loss)
}

// AwaitReturn implements slot.Duty.
func (d *duty) AwaitReturn() {
	t := d.tenure()
	if t == nil || !t.bound.Load() || t.released.Load() {
		return
	}
	select {
	case <-t.returned:
	case <-time.After(returnTime):
	}
}
