package release9

import (
	"time"
)

// The permit of a try that runs on a worker is on loan: the worker uses it, and does not stop when the node does. The try
// may also pass to another node, which adopts it. The keeper may count such a permit twice for a while, but never misses it:
//
//   - A worker stops its function when its own lease ends, and that never outlasts the desk's by more than half of
//     leaseMargin: see permits.Permit.Loan. So a keeper that has waited for a lost node has waited for its workers too.
//   - A node that gives a try up keeps the permit until the worker's lease has ended.
//   - A node that adopts a try counts a permit without asking. It extends the worker's lease only when the keeper has
//     heard of that.
//   - A node that has restarted does not know what it has lent. Unless the keeper knows that it was nothing, it grants no
//     permits until those leases have ended.

// loans is what a desk must know to lend permits. The limiter's mutex guards it.
type loans struct {
	// These count the adopted permits.
	reported uint64 // those that were in a report
	heard    uint64 // those that were in a report which the keeper has received
}

// note follows each update and its report. An update that asks for no survey proves that the report before it has arrived.
func (l *loans) note(u *update, r *report, adopted uint64) {
	if !u.Survey {
		l.heard = l.reported
	}
	if !r.More {
		l.reported = adopted
	}
	r.More = r.More || l.heard < adopted // so the proof comes at once
}

// forgottenLoans returns how much longer tries may use permits that no desk counts: those that this node has lent before its
// restart, and those that were records.
func (l *limiter) forgottenLoans() time.Duration {
	var lasts time.Duration
	switch desk := l.desk.State(); {
	case desk.Declared.AtOnce == 0:
	case l.cfg.AfterRecords:
		lasts = desk.Longest
	case desk.Declared.Remote && l.cfg.Restarted:
		lasts = l.cfg.Stretch(leaseTime + leaseMargin)
	}
	return max(lasts-time.Since(l.opened), 0)
}

// noteForgottenLoans must precede the ledger's taking of r, which replaces what is known of the desk's earlier process.
func (k *keeper) noteForgottenLoans(from *link, r *report) {
	mayHaveLent := !from.counted || from.account.Held() > 0
	if r.Survey && mayHaveLent {
		k.loansEnd = later(k.loansEnd, time.Now().Add(r.Forgotten))
	}
}
