package permits

import "time"

// The permit of a try that runs on a worker is on loan: the worker uses it, and does not stop when the node does. The try
// may also pass to another node, which adopts it. The keeper may count such a permit twice for a while, but never misses it:
//
//   - A worker stops its function when its own lease ends, and that never outlasts the desk's by more than half of
//     leaseMargin: see Permit.Loan. So a keeper that has waited for a lost node has waited for its workers too.
//   - A node that gives a try up keeps the permit until the worker's lease has ended.
//   - A node that adopts a try counts a permit without asking. It extends the worker's lease only when the keeper has
//     heard of that.
//   - A node that has restarted does not know what it has lent. Unless the keeper knows that it was nothing, it grants no
//     permits until those leases have ended.

// loans is what a desk must know to lend permits. The limiter's mutex guards it.
type loans struct {
	possible bool // the task runs on workers, under a Limit.AtOnce

	// These count the adopted permits.
	adopted  uint64
	reported uint64 // those that were in a report
	heard    uint64 // those that were in a report which the keeper has received
}

// note follows each update and its report. An update that asks for no survey proves that the report before it has arrived.
func (l *loans) note(u *update, r *report) {
	if !u.Survey {
		l.heard = l.reported
	}
	if !r.More {
		l.reported = l.adopted
	}
	r.More = r.More || l.heard < l.adopted // so the proof comes at once
}

// DeclareLoans says that the permits of a declared task go to workers, under a Limit.AtOnce.
func (b *Broker) DeclareLoans(name Name) {
	b.limitersMu.Lock()
	defer b.limitersMu.Unlock()
	put(&b.lending, name, true)
}

// Adopt returns a permit for a try that is running already.
func (b *Broker) Adopt(name Name, rule Rule, group string) *Permit {
	l := b.limiterOf(name)
	p := &Permit{limiter: l, timing: new(timing)}
	l.change(func() {
		l.desk.rule = rule
		p.group = l.desk.group(group)
		p.lease = l.lease.context()
		p.group.held++
		l.desk.held++
		l.desk.changed.join(p.group)
		l.loans.adopted++
		p.adopted = l.loans.adopted
	})
	return p
}

// Loan returns for how long a worker may run the permit's try from now on; not positive if this node cannot vouch for it.
// Any goroutine may call it.
func (p *Permit) Loan() time.Duration {
	l := p.limiter
	alone := len(l.members()) == 1
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.desk.rule.AtOnce == 0:
		return never
	case alone:
		return leaseTime
	case p.adopted > l.loans.heard:
		return 0
	}
	return time.Until(l.lease.ends.Add(leaseMargin / 2))
}

// forgottenLoans returns how much longer workers may use the permits that this node has lent before its restart.
func (l *limiter) forgottenLoans() time.Duration {
	if !l.loans.possible || !l.cfg.Restarted {
		return 0
	}
	return max(l.cfg.Stretch(leaseTime+leaseMargin)-time.Since(l.opened), 0)
}

// noteForgottenLoans must precede the ledger's taking of r, which replaces what is known of the desk's earlier process.
func (k *keeper) noteForgottenLoans(from *link, r *report) {
	mayHaveLent := !from.counted || from.account.held > 0
	if r.Survey && mayHaveLent {
		k.loansEnd = later(k.loansEnd, time.Now().Add(r.Forgotten))
	}
}
