package leading

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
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
	holds     int        // see Hold
	yieldsTo  time.Time  // see Resign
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

// review begins a tenure on a replica that leads, or has it resign if the node is about to stop. It reports whether there
// is nothing to wait for.
func (d *duty) review() (atRest bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	tries := d.part.env.Tries
	if d.current != nil {
		if tries.Held() {
			d.current.resign()
		}
		return true
	}
	now := time.Now()
	held := d.holds > 0 || d.part.holds.Load() > 0 || d.part.closed.Load()
	if held || now.Before(d.yieldsTo) || now.Before(d.notBefore) {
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

// finish notes that the current tenure is over, and that the next must wait for pause.
func (d *duty) finish(pause time.Duration) {
	d.mu.Lock()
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

// interrupt ends the context of the current tenure, if any. d may be nil.
func (d *duty) interrupt() {
	if t := d.tenure(); t != nil {
		t.cancel()
	}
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
func (d *duty) LeadChanged() {
	d.interrupt()
	d.part.Wake()
}

// Outdated implements slot.Duty. A tenure that has no vnode yet goes on: its own claim may be replacing one.
func (d *duty) Outdated() {
	if t := d.tenure(); t != nil && t.bound.Load() {
		t.cancel()
	}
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
