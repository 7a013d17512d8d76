package permits

import (
	"context"
	"time"
)

// A worker's try outlasts its node's process and lead. Whichever node has its stand-in holds the permit and renews it, and
// lends it to the worker for no longer than its lease lasts. The task's claim has the permit's number, so that the next leader
// renews the same record.

// lengthenTime is how long the start of a try waits for a longer lease. The worker's first report gets that anyway.
const lengthenTime = time.Second

// Lend prepares the permit for a worker's try with that WorkerTimeout, and returns its number for the claim; 0 if it has none.
func (p *Permit) Lend(ctx context.Context, timeout time.Duration) (number uint64) {
	l := p.limiter
	var claimed chan struct{}
	l.change(func() {
		number = p.number
		if timeout <= p.need {
			return
		}
		p.need = timeout
		l.desk.record(p.holding)
		if number != 0 {
			claimed = make(chan struct{})
			p.claimed = claimed
		}
	})
	if claimed == nil {
		return number
	}
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Stretch(lengthenTime))
	defer cancel()
	select {
	case <-claimed:
	case <-ctx.Done():
	}
	return number
}

// Adopt returns the permit of a try that a worker runs already. number and timeout are from the task's claim.
func (b *Broker) Adopt(name Name, rule Rule, group string, number uint64, timeout time.Duration) *Permit {
	l := b.limiterOf(name)
	p := &Permit{limiter: l}
	l.change(func() {
		l.desk.rule = rule
		p.holding = l.desk.hold(l.desk.group(group))
		p.taken = true
		p.number = number
		p.need = max(timeout, workerLease)
		l.older.adopted++
		p.adopted = l.older.adopted
		l.desk.changed.join(p.group)
		l.desk.record(p.holding)
	})
	return p
}

// Loan returns for how long a worker may run the permit's try from now on; not positive if this node cannot vouch for it.
// Any goroutine may call it.
func (p *Permit) Loan() time.Duration {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.desk.rule.AtOnce == 0 {
		return never
	}
	return max(time.Until(later(p.ends.Add(margin-workerMargin), l.older.loanEnd(p.holding))), 0)
}

// Abandon leaves the permit to the next leader of its task's partition. If none adopts it, its record expires. lentUntil is when
// the worker's lease ends. Abandon may wait for that, or until ctx ends.
func (p *Permit) Abandon(ctx context.Context, lentUntil time.Time) {
	l := p.limiter
	if l.outwaitLoan(ctx, p.holding, lentUntil) {
		l.change(func() { l.desk.drop(p.holding) })
	}
}
