package slot

import (
	"sync/atomic"
	"time"
)

// A worker is busy if it spends stuckAfter on one message while others wait. busy.go says what then
// becomes of requests. The table checks every watchTick, so that workers need not read the
// clock.
const (
	watchTick    = 100 * time.Millisecond
	stuckAfter   = time.Second
	pressedAfter = 5 * time.Second // stuckAfter while the disk is behind: the worker's reads queue behind the flushes
	dismissAfter = time.Second     // a goroutine without messages ends
)

// progress tells whether a worker moves on. The worker only counts its turns, and a watchdog compares the counts.
//
// Two decisions rest on it. A worker that is busy takes fewer requests. One that is stuck also makes its replica hand
// over the lead. They differ for work that the next leader would begin again, and be no faster with.
type progress struct {
	turns     atomic.Uint32             // calls of note
	stalled   atomic.Bool               // see busy
	needed    atomic.Bool               // see blocks
	inOwn     atomic.Bool               // Lead or a deferred command is running
	slowUntil atomic.Pointer[time.Time] // see slowcommand.go
}

// note records that the worker has moved on. Worker only.
func (p *progress) note() {
	p.turns.Add(1)
	if p.stalled.Load() {
		p.stalled.Store(false)
	}
}

// noteRequest records that a request waits for the busy worker, or was refused because of it.
func (p *progress) noteRequest() { p.needed.Store(true) }

// blocks is busy, unless only the vnode's upkeep has waited, such as applying its log.
func (p *progress) blocks() bool { return p.busy() && p.needed.Load() }

// busy reports whether the worker has been with one message for long while others wait.
func (p *progress) busy() bool { return p.stalled.Load() }

// stuck is busy, unless that message is the vnode's own work or a slow command. It reads the flags in the opposite order
// to that in which endOwn clears them.
func (p *progress) stuck() bool { return !p.inOwn.Load() && p.busy() && !p.inSlowCommand() }

// markBusy makes the worker busy, unless it has moved on since it had so many turns.
func (p *progress) markBusy(turns uint32) {
	p.needed.Store(false)
	p.stalled.Store(true)
	if p.turns.Load() != turns {
		p.stalled.Store(false)
	}
}

// beginOwn notes that Lead or a deferred command begins. Worker only.
func (p *progress) beginOwn() { p.inOwn.Store(true) }

// endOwn notes that it has ended. That counts as progress: if the worker were stuck now, its leader could hand over
// before it has proposed the outcome. Worker only.
func (p *progress) endOwn() {
	p.note()
	p.inOwn.Store(false)
}

func (p *progress) noteSlowCommand(until time.Time) { p.slowUntil.Store(&until) }

func (p *progress) inSlowCommand() bool { return timeUntil(&p.slowUntil) > 0 }

// watchdog looks at one inbox every watchTick. It is not safe for concurrent use.
type watchdog struct {
	turns         uint32 // at the last tick
	idle, stalled int    // ticks since the last turn began: without and with messages in the inbox
}

// tick dismisses an idle goroutine. It calls warn and makes the worker busy once messages have waited for limit
// behind one turn.
func (w *watchdog) tick(b *inbox, limit time.Duration, warn func()) {
	turns := b.progress.turns.Load()
	switch {
	case turns != w.turns:
		*w = watchdog{turns: turns}
	case b.len() == 0:
		w.stalled = 0
		w.idle++
		if w.idle >= int(dismissAfter/watchTick) {
			b.dismiss()
		}
	default:
		w.stalled++
		if w.stalled >= int(limit/watchTick) && !b.progress.busy() {
			warn()
			b.progress.markBusy(turns)
		}
	}
}
