package slot

import (
	"sync/atomic"
	"time"
)

// A backup's cut and the switch of a resize need a moment in which no timer or message (a deferred call) is under way.
// To get one they hold new ones back, but only for under a second, and one call may take longer than that. With a backlog
// of slow calls the moment would never come. So they first ask for a lull, during which a vnode whose last deferred call
// was slow rests: it begins no further one. They then have to wait only for the calls that already run. Callers and other
// vnodes go on, and a rest is limited, so a lull that achieves nothing only delays some slow calls.

const (
	// slowTurn is how long a turn of timers or messages must take to count as slow.
	slowTurn = 100 * time.Millisecond
	// A vnode rests for restFactor times as long as its turn has lasted, but at most restBeyond longer than that.
	restFactor = 10
	restBeyond = 5 * time.Second
)

// AskForLull has the vnodes with slow deferred calls rest for d from now, or until EndLull with the same asker.
func (t *Table) AskForLull(asker any, d time.Duration) { t.lull.Ask(asker, d) }

// EndLull takes AskForLull back.
func (t *Table) EndLull(asker any) { t.lull.End(asker) }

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
