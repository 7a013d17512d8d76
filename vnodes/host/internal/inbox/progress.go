package inbox

import (
	"sync/atomic"
	"time"
)

// A worker is busy if it spends StuckAfter on one message while others wait. The vnode decides what
// then becomes of requests. Its owner checks every WatchTick, so that workers need not read the
// clock.
const (
	WatchTick    = 100 * time.Millisecond
	StuckAfter   = time.Second
	PressedAfter = 5 * time.Second // StuckAfter while the disk is behind: the worker's reads queue behind the flushes
	dismissAfter = time.Second     // a goroutine without messages ends
)

// Progress tells whether a worker moves on. The worker only counts its turns, and a watchdog compares the counts.
//
// Two decisions rest on it. A worker that is busy takes fewer requests. One that is stuck also makes its replica hand
// over the lead. They differ for work that the next leader would begin again, and be no faster with.
type Progress struct {
	turns     atomic.Uint32             // calls of Note
	stalled   atomic.Bool               // see Busy
	needed    atomic.Bool               // see Blocks
	inOwn     atomic.Bool               // Lead or a deferred command is running
	slowUntil atomic.Pointer[time.Time] // see NoteSlowCommand
}

// Note records that the worker has moved on. Worker only.
func (p *Progress) Note() {
	p.turns.Add(1)
	if p.stalled.Load() {
		p.stalled.Store(false)
	}
}

// NoteRequest records that a request waits for the busy worker, or was refused because of it.
func (p *Progress) NoteRequest() { p.needed.Store(true) }

// Blocks is Busy, unless only the vnode's upkeep has waited, such as applying its log.
func (p *Progress) Blocks() bool { return p.Busy() && p.needed.Load() }

// Busy reports whether the worker has been with one message for long while others wait.
func (p *Progress) Busy() bool { return p.stalled.Load() }

// Stuck is Busy, unless that message is the vnode's own work or a slow command. It reads the flags in the opposite order
// to that in which EndOwn clears them.
func (p *Progress) Stuck() bool { return !p.inOwn.Load() && p.Busy() && !p.InSlowCommand() }

// markBusy makes the worker busy, unless it has moved on since it had so many turns.
func (p *Progress) markBusy(turns uint32) {
	p.needed.Store(false)
	p.stalled.Store(true)
	if p.turns.Load() != turns {
		p.stalled.Store(false)
	}
}

// BeginOwn notes that Lead or a deferred command begins. Worker only.
func (p *Progress) BeginOwn() { p.inOwn.Store(true) }

// EndOwn notes that it has ended. That counts as progress: if the worker were stuck now, its leader could hand over
// before it has proposed the outcome. Worker only.
func (p *Progress) EndOwn() {
	p.Note()
	p.inOwn.Store(false)
}

// InOwn reports whether Lead or a deferred command is running.
func (p *Progress) InOwn() bool { return p.inOwn.Load() }

// Turns counts the calls of Note.
func (p *Progress) Turns() uint32 { return p.turns.Load() }

// NoteSlowCommand says that the worker is in a caller's slow command, which others are to wait for until some time.
func (p *Progress) NoteSlowCommand(until time.Time) { p.slowUntil.Store(&until) }

// InSlowCommand reports whether that time is still ahead.
func (p *Progress) InSlowCommand() bool {
	until := p.slowUntil.Load()
	return until != nil && time.Until(*until) > 0
}

// Watchdog looks at one inbox every WatchTick. It is not safe for concurrent use.
type Watchdog[V any] struct {
	turns         uint32 // at the last tick
	idle, stalled int    // ticks since the last turn began: without and with messages in the inbox
}

// Tick dismisses an idle goroutine. It calls warn and makes the worker busy once messages have waited for limit
// behind one turn.
func (w *Watchdog[V]) Tick(b *Inbox[V], limit time.Duration, warn func()) {
	turns := b.Progress.Turns()
	switch {
	case turns != w.turns:
		*w = Watchdog[V]{turns: turns}
	case b.Len() == 0:
		w.stalled = 0
		w.idle++
		if w.idle >= int(dismissAfter/WatchTick) {
			b.dismiss()
		}
	default:
		w.stalled++
		if w.stalled >= int(limit/WatchTick) && !b.Progress.Busy() {
			warn()
			b.Progress.markBusy(turns)
		}
	}
}
