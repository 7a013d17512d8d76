package memory

import (
	"errors"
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
