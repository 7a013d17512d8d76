package memory

import (
	"context"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Allowance is how many bytes an Account holds without asking its Budget, so that short
// requests are served when the budget is exhausted.
const Allowance = wire.LongBody

// Account is the memory that one connection or request holds. It is safe for concurrent use.
// A nil Account has no limit.
type Account struct {
	budget *Budget
	used   atomic.Int64
}

// NewAccount returns an empty account that draws on b. Its owner must Release it.
func NewAccount(b *Budget) *Account { return &Account{budget: b} }

// Grow adds n bytes. It fails with Overload if the budget has no room now, and with TooLarge
// if it never will.
func (a *Account) Grow(n int) error {
	for a != nil {
		used := a.used.Load()
		total := charged(used + int64(n))
		more := total - charged(used)
		if !a.budget.Take(more) {
			if int64(total) > a.budget.limit {
				return wire.Errorf(wire.TooLarge, "this needs more than the node's %d MiB for requests and replies: "+
					"send or fetch less at a time, or give the node more memory", a.budget.limit>>20)
			}
			return Refusal()
		}
		if a.used.CompareAndSwap(used, used+int64(n)) {
			break
		}
		a.budget.Give(more)
	}
	return nil
}

// Shrink returns n bytes that Grow has added.
func (a *Account) Shrink(n int) {
	if a != nil {
		left := a.used.Add(-int64(n))
		a.budget.Give(charged(left+int64(n)) - charged(left))
	}
}

// Release returns all bytes. The account can be used again.
func (a *Account) Release() {
	if a != nil {
		a.budget.Give(charged(a.used.Swap(0)))
	}
}

// Charged reports whether the account holds more than its Allowance.
func (a *Account) Charged() bool { return a != nil && a.used.Load() > Allowance }

// Budget is the budget that the account draws on.
func (a *Account) Budget() *Budget {
	if a == nil {
		return nil
	}
	return a.budget
}

func charged(used int64) int { return int(max(used-Allowance, 0)) }

type accountKey struct{}

// WithAccount returns a context whose reads charge their results to a. The size of a result
// is known only where it is read, which is several layers below the listener.
func WithAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, accountKey{}, a)
}

// AccountOf returns the account of ctx, or nil.
func AccountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}
