package background

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	// DefaultIOPS is a tenth of the operations of a common cloud volume, and a sixth of its bytes.
	DefaultIOPS = 300
	// OperationBytes is the most that counts as one operation.
	OperationBytes = 64 << 10

	// While callers use the disk, background reads are in flight for at most 1/busyShare of the time. So they slow
	// down with the disk, whatever its capacity is.
	busyShare = 5
	// longestRead bounds the time that one piece of work is charged for, since the whole machine may have paused.
	longestRead = 2 * time.Second
	// longestDebt bounds what is unpaid. Work that cannot wait could otherwise stop all other work for hours.
	longestDebt = 30 * time.Second
)

// Cost is what a piece of work has asked of the disk.
type Cost struct {
	Operations int64
	Took       time.Duration
}

// Budget limits the disk operations of all background work of a node. Work reads a little, and then waits until that
// is paid for, behind the work that came before it.
type Budget struct {
	each time.Duration // the price of an operation
	busy atomic.Bool

	mu      sync.Mutex // guards the rest
	paid    time.Time  // when all that was charged will be paid for
	loanEnd time.Time  // until then half of the budget repays a loan
}

// NewBudget returns a budget of iops operations per second; DefaultIOPS if that is 0.
func NewBudget(iops int) *Budget {
	return &Budget{each: time.Second / time.Duration(cmp.Or(iops, DefaultIOPS))}
}

// SetBusy says whether callers use the disk at present.
func (b *Budget) SetBusy(busy bool) { b.busy.Store(busy) }

// Spend charges for work that has just ended, and waits until it is paid for or ctx ends. Work that has not touched
// the disk does not wait.
func (b *Budget) Spend(ctx context.Context, c Cost) {
	if c.Operations > 0 {
		b.Charge(c)
		b.Await(ctx)
	}
}

// Charge is Spend for work that cannot wait. The next work waits in its place.
func (b *Budget) Charge(c Cost) {
	c.Took = min(c.Took, longestRead)
	price := b.price(c)
	began := time.Now().Add(-c.Took)
	b.mu.Lock()
	defer b.mu.Unlock()
	if began.Before(b.loanEnd) {
		price *= 2
	}
	b.paid = later(b.paid, began).Add(price)
	if time.Until(b.paid) > longestDebt {
		b.paid = time.Now().Add(longestDebt)
	}
}

// Await waits until all that was charged before the call is paid for, or ctx ends.
func (b *Budget) Await(ctx context.Context) {
	b.mu.Lock()
	wait := time.Until(b.paid)
	b.mu.Unlock()
	if wait > 0 {
		system.Sleep(ctx, wait)
	}
}

// Borrow charges for long work that could not pause. Half of the budget repays it, so that other work goes on.
func (b *Budget) Borrow(operations int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.loanEnd = later(b.loanEnd, time.Now()).Add(2 * b.price(Cost{Operations: operations}))
}

// Lends reports whether all loans are repaid, so that more such work may begin.
func (b *Budget) Lends() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !time.Now().Before(b.loanEnd)
}

func (b *Budget) price(c Cost) time.Duration {
	price := time.Duration(c.Operations) * b.each
	if b.busy.Load() {
		return max(price, busyShare*c.Took)
	}
	return price
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
