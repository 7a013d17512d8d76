package pressure

import (
	"math"
	"time"
)

// Rate is bytes of writes a second.
type Rate float64

// Unlimited is the rate without pressure. It is finite, so that JSON can carry it.
const Unlimited Rate = math.MaxInt64

// Cost is about the memory that some records take in a memtable, given the bytes of their keys and values.
func Cost(records, bytes int) int { return bytes + 64*records }

// FileCost is the Cost of bytes that go straight into a new file. A flush that is behind moves about 32 for each of its own.
func FileCost(bytes int) int { return bytes / 32 }

const (
	// Recheck is how long a writer that waits goes by a rate that may have changed.
	Recheck = 20 * time.Millisecond
	// burst is the unused time that a bucket keeps.
	burst = 50 * time.Millisecond
)

// Bucket is a token bucket that is charged afterwards, because the size of a command's writes is unknown until it has
// run. The zero value admits at once. It is not safe for concurrent use.
type Bucket struct {
	debt Debt // at the time at
	loan Debt // see Lend
	at   time.Time
}

// Wait returns 0 if a writer may go now. Otherwise it returns when to ask again.
func (b *Bucket) Wait(rate Rate, now time.Time) time.Duration {
	elapsed := now.Sub(b.at)
	b.at = now
	if rate >= Unlimited {
		b.debt = 0
		b.loan = 0
		return 0
	}
	if rate <= 0 {
		return Recheck
	}
	instalment := min(b.loan, rate.earns(elapsed)/2)
	b.loan -= instalment
	b.debt += instalment
	b.debt.Repay(rate, elapsed, burst)
	if b.debt <= 0 {
		return 0
	}
	return max(min(rate.TimeFor(b.debt), Recheck), time.Millisecond)
}

// largeWrite is the cost from which one write could use up seconds of a rate.
const largeWrite = 64 << 10

// Lend is Charge, but lets others go on at half the rate while a large write is paid for. It does so for one at a time,
// or large writes would not be paced.
func (b *Bucket) Lend(cost int) {
	if cost >= largeWrite && b.loan == 0 {
		b.loan = Debt(cost)
		return
	}
	b.Charge(cost)
}

// Charge adds the cost of a write.
func (b *Bucket) Charge(cost int) { b.debt += Debt(cost) }

// Allowance is a token bucket for writers that do not wait. It keeps a second of unused time. The zero value is full.
type Allowance struct {
	debt Debt // at the time at
	at   time.Time
}

// Take reports whether the credit covers a cost, and if so charges it.
func (a *Allowance) Take(cost int, rate Rate, now time.Time) bool {
	a.debt.Repay(rate, now.Sub(a.at), time.Second)
	a.at = now
	if a.debt+Debt(cost) > 0 {
		return false
	}
	a.debt += Debt(cost)
	return true
}
