package memory

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Budget bounds the bytes of the requests and replies that a node holds, on all its listeners:
// requests until they are answered, replies until they are written. Nobody waits for it: what
// does not fit is refused. A nil Budget has no limit.
type Budget struct {
	limit int64
	taken *atomic.Int64 // shared with ForMembers
}

// NewBudget returns a Budget of limit bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit, taken: new(atomic.Int64)} }

// ForMembers is the same budget with twice the limit, so that clients cannot stop replication.
func (b *Budget) ForMembers() *Budget {
	if b == nil {
		return nil
	}
	return &Budget{limit: 2 * b.limit, taken: b.taken}
}

// Take asks for n bytes. They must be given back if it returns true.
func (b *Budget) Take(n int) bool {
	for b != nil && n != 0 {
		taken := b.taken.Load()
		if taken+int64(n) > b.limit {
			return false
		}
		if b.taken.CompareAndSwap(taken, taken+int64(n)) {
			break
		}
	}
	return true
}

// Give returns n bytes that were taken.
func (b *Budget) Give(n int) {
	if b != nil && n != 0 {
		b.taken.Add(-int64(n))
	}
}

// Taken is how many bytes are taken now.
func (b *Budget) Taken() int64 {
	if b == nil {
		return 0
	}
	return b.taken.Load()
}

const refusal = "the node's memory for requests and replies is in use: try again, with fewer or smaller ones at a time"

// Refusal is the reply to a request for which there is no memory.
func Refusal() *wire.Error { return &wire.Error{Code: wire.Overload, Message: refusal} }

// Refused reports whether err is a Refusal, of this node or another.
func Refused(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && e.Message == refusal
}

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

// Grow adds n bytes. If the budget has no room, the error is that of Refuse.
func (a *Account) Grow(n int) error {
	for a != nil {
		used := a.used.Load()
		more := charged(used+int64(n)) - charged(used)
		if !a.budget.Take(more) {
			return a.Refuse(n)
		}
		if a.used.CompareAndSwap(used, used+int64(n)) {
			break
		}
		a.budget.Give(more)
	}
	return nil
}

const tooLarge = "this needs all or nearly all of the node's"

// Refuse returns the error for n more bytes that have found no room: Overload, or TooLarge if the account
// would then hold nearly all of the budget. A node is never quite idle, so no retry would pass.
func (a *Account) Refuse(n int) error {
	if b := a.Budget(); b != nil && int64(charged(a.used.Load()+int64(n))) > b.limit-b.limit/8 {
		return wire.Errorf(wire.TooLarge, tooLarge+" %d MiB for requests and replies: "+
			"send or fetch less at a time, or give the node more memory", b.limit>>20)
	}
	return Refusal()
}

// Lacking reports whether err is either result of Refuse.
func Lacking(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && (e.Message == refusal || strings.HasPrefix(e.Message, tooLarge))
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

// longCopy is the length from which copies take turns.
const longCopy = 256 << 10

// copying has an element for each long copy under way. Like the heap, it is the process's.
var copying = make(chan struct{}, runtime.GOMAXPROCS(0))

// Clone is bytes.Clone for a stored value, which no Budget has been asked for yet. A goroutine
// is likely to be preempted in a long copy. Without turns, hundreds of readers would each hold
// a copy before the first is refused.
func Clone(b []byte) []byte {
	if len(b) < longCopy {
		return bytes.Clone(b)
	}
	runtime.Gosched() // has an idle thread poll the network meanwhile
	copying <- struct{}{}
	defer func() { <-copying }()
	return bytes.Clone(b)
}
