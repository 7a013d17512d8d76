package slot

import (
	"sync/atomic"
	"time"
)

// A hold lasts for under a second, and a deferred call may take longer. A backlog of such calls would leave no moment
// for a cut or the switch of a resize. So these ask for a lull, during which a vnode whose last turn was slow rests:
// it begins no deferred call. Then they wait for the calls that are running, and not for those behind them. Callers
// and other vnodes go on, and a rest is limited, so a lull that is in vain only slows some slow calls down.

const (
	// slowTurn is the length of a step or delivery from which a hold may be too short for it.
	slowTurn = 100 * time.Millisecond
	// A vnode rests for restFactor times as long as its turn has lasted, but at most restBeyond longer than that.
	restFactor = 10
	restBeyond = 5 * time.Second
)

// AskForLull has the vnodes with slow deferred calls rest for d from now, or until EndLull with the same asker.
func (t *Table) AskForLull(asker any, d time.Duration) { t.lull.Ask(asker, d) }

// EndLull takes AskForLull back.
func (t *Table) EndLull(asker any) { t.lull.End(asker) }

// noteTurn takes the length of a step or delivery that has just ended.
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
