package clock

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes"
)

// Stamper issues the stamps of writes.
//
// A fallback for a slot with one replica lacks the owner's records and must stamp above
// them, so it stamps ahead of all clocks. Such stamps move no clock, or other services'
// writes would be stamped further ahead than their replicas accept. They are overtaken
// record by record instead. An owner that receives them waits until the clocks have nearly
// caught up, so that the next fallback stamps above its writes again.
type Stamper struct {
	clock *Clock

	soleTime atomic.Uint64 // the newest time seen in records of a service with one replica

	mu           sync.Mutex
	lastFallback uint64 // the newest time issued as a fallback
}

// NewStamper returns the stamper that goes by c.
func NewStamper(c *Clock) *Stamper { return &Stamper{clock: c} }

// At returns this node's stamp of time t for the call id.
func (sp *Stamper) At(t, id uint64) vnodes.Stamp {
	return vnodes.Stamp{Time: t, Node: sp.clock.node, ID: id}
}

// Prompt reports whether a stamp can be issued without waiting for the disk.
func (sp *Stamper) Prompt() bool {
	return Time(sp.clock.now())+Span(time.Millisecond) < sp.clock.reserved.Load()
}

// AwaitWallClock lets the wall clock overtake the times that were reserved before a restart. Otherwise each quick
// restart would put this node further ahead of the others.
func (sp *Stamper) AwaitWallClock() {
	if lead := sp.clock.lead(); lead <= FarAhead { // it is more if a time far ahead was passed
		time.Sleep(lead)
	}
}

// FallbackLead is how far a fallback stamps ahead of its wall clock. The owner's stamps may be
// MaxAhead ahead of the owner's wall clock, which may be as far ahead of this one.
const FallbackLead = 2 * MaxAhead

// Replicated issues a stamp newer than have for a service with several replicas.
func (sp *Stamper) Replicated(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	t, err := sp.clock.Now()
	if err == nil && t <= have.Time {
		sp.clock.ObserveTrusted(have.Time)
		t, err = sp.clock.Now()
	}
	if err == nil {
		t, err = after(have.Time, t)
	}
	return sp.At(t, id), err
}

// Fallback issues a stamp newer than have for a write taken as a fallback. It does not advance
// the clock, or fallbacks would drive each other further ahead.
func (sp *Stamper) Fallback(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	t, err := sp.clock.Now()
	if err != nil {
		return vnodes.Stamp{}, err
	}
	sp.mu.Lock()
	defer sp.mu.Unlock()
	sp.lastFallback = max(t, Time(sp.clock.now())+Span(FallbackLead), sp.lastFallback+1)
	at, err := after(have.Time, sp.lastFallback)
	return sp.At(at, id), err
}

// Sole issues a stamp newer than have for a slot with one replica. If have is a fallback's,
// only this record is stamped ahead.
func (sp *Stamper) Sole(have vnodes.Stamp, id uint64) (vnodes.Stamp, error) {
	t, err := sp.clock.Now()
	if err == nil {
		t, err = after(have.Time, t)
	}
	return sp.At(t, id), err
}

// ObserveSole records a time seen in records of a service with one replica. A time beyond
// FarAhead is ignored, so that other records need not wait for it.
func (sp *Stamper) ObserveSole(t uint64) {
	for t <= Time(sp.clock.now())+Span(FarAhead) {
		have := sp.soleTime.Load()
		if t <= have || sp.soleTime.CompareAndSwap(have, t) {
			return
		}
	}
}

// SoleLead is how far the newest such time is ahead of the wall clock; 0 if it is not.
func (sp *Stamper) SoleLead() time.Duration {
	met := sp.soleTime.Load()
	wall := Time(sp.clock.now())
	if met <= wall {
		return 0
	}
	return time.Duration((met-wall)>>16+1) * time.Millisecond
}
