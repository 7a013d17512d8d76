package pressure

import "time"

// Debt is bytes that have passed a limit, and that its rate has not paid for yet. It is negative for credit. The
// limits on writes, transfers and the scrub all count with it.
//
// x/time/rate does not serve them. It charges work beforehand, refuses a piece that is larger than its burst, and keeps
// a wait that it has granted when the rate changes. Here a piece of any size passes, and the next one waits for it, at
// the rate that holds then.
type Debt float64

// Repay takes off what rate has earned in the elapsed time. At most kept of unused time remains as credit.
func (d *Debt) Repay(rate Rate, elapsed, kept time.Duration) {
	*d = max(*d-rate.earns(elapsed), -rate.earns(kept))
}

func (r Rate) earns(d time.Duration) Debt { return Debt(float64(r) * d.Seconds()) }

// TimeFor returns how long r, which is positive, takes to repay d.
func (r Rate) TimeFor(d Debt) time.Duration {
	const longest = 1 << 62 // a rate may be nearly 0
	return time.Duration(min(float64(d)/float64(r)*float64(time.Second), longest))
}
