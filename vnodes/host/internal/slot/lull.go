package slot

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/deliveries"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

// A backup's cut and the switch of a resize need a moment in which no timer or message (a deferred call) is under way.
// To get one they hold new ones back, but only for under a second, and one call may take longer than that. With a backlog
// of slow calls the moment would never come. So they first ask for a lull, during which a vnode whose last deferred call
// was slow rests: it begins no further one. They then have to wait only for the calls that already run. Callers and other
// vnodes go on, and a rest is limited, so a lull that achieves nothing only delays some slow calls.
//
// Callers' slow commands and queries are in the way too, because a delivery of messages needs the workers of both its
// sender and its target. Callers must not wait for a backup, so the messages do. If a cut does not come at once, it asks
// the vnodes that have lately run such a call to sit out, which means that they neither send nor accept a new batch. Their
// callers may never pause, and the cut may go on asking while some other handler hangs. So after each sitOutTime they take
// part again for as long.

const (
	// slowTurn is how long a turn of timers or messages must take to count as slow.
	slowTurn = 100 * time.Millisecond
	// A vnode rests for restFactor times as long as its turn has lasted, but at most restBeyond longer than that.
	restFactor = 10
	restBeyond = 5 * time.Second

	// slowCall is how long a caller's command or query must keep the worker to count as slow. A delivery may wait for two
	// such calls, which together outlast a hold.
	slowCall = 200 * time.Millisecond
	// slowCallLasts is for how long another slow call is expected after one.
	slowCallLasts = time.Minute
	// sitOutTime is enough for the delivery that is under way to wait for a call at its target, and for two at its sender.
	sitOutTime = 3 * slowLimit
)

// AskForLull has the vnodes with slow deferred calls rest for d from now, or until EndLull with the same asker.
func (t *Table) AskForLull(asker any, d time.Duration) { t.lull.Ask(asker, d) }

// EndLull takes AskForLull back.
func (t *Table) EndLull(asker any) { t.lull.End(asker) }

// AskToSitOut has the vnodes with slow callers sit out for d from now. It replaces what the same asker has asked for.
func (t *Table) AskToSitOut(asker any, d time.Duration) { t.sitOut.Ask(asker, d) }

// noteTurn is told how long a turn of timers or messages has taken. After a slow one, the vnode rests in a lull.
func (p *pace) noteTurn(took time.Duration) {
	if took > slowTurn {
		p.restUntil.Store(new(time.Now().Add(min(restFactor*took, took+restBeyond))))
	}
}

// Rest returns for how much longer the vnode begins no deferred call, unless the lull ends before.
func (v *Vnode) Rest() time.Duration {
	left := timeUntil(&v.pace.restUntil)
	if left == 0 || !v.table.lull.Lasts() {
		return 0
	}
	return left
}

// noteCall is told how long a caller's command or query has kept the worker.
func (p *pace) noteCall(took time.Duration) {
	if took > slowCall {
		p.slowCallsUntil.Store(new(time.Now().Add(slowCallLasts)))
	}
}

// HasSlowCalls reports whether a caller's command or query has lately kept the worker for long.
func (v *Vnode) HasSlowCalls() bool { return timeUntil(&v.pace.slowCallsUntil) > 0 }

// SitsOut reports whether the vnode sends and accepts no new batch of messages for now.
func (v *Vnode) SitsOut() bool {
	if !v.HasSlowCalls() {
		return false
	}
	age, lasts := v.table.sitOut.Age()
	return lasts && age%(2*sitOutTime) < sitOutTime
}

// sitsOutOf reports whether r is a delivery that is refused because the vnode sits out. A batch of which an earlier try
// has had no answer is accepted, since it counts as under way until it gets a receipt.
func (v *Vnode) sitsOutOf(r *wire.Request) bool {
	_, delivers := deliveries.SourceOf(r)
	return delivers && v.SitsOut() && !messages.IsDoubted(r.Call.Body)
}

// InSlowTurn reports whether the worker has been with one step or delivery for longer than slowTurn.
func (v *Vnode) InSlowTurn() bool {
	began := v.pace.began.Load()
	return began != nil && time.Since(*began) > slowTurn
}

// timeUntil is 0 for a time that has passed, or was never set.
func timeUntil(p *atomic.Pointer[time.Time]) time.Duration {
	t := p.Load()
	if t == nil {
		return 0
	}
	return max(time.Until(*t), 0)
}
