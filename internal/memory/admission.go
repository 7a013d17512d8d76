package memory

import (
	"context"
	"sync"
	"time"
)

// admissionLapse is how long a call that is on its way keeps others out. A key that hangs must not stop all large calls.
const admissionLapse = 2 * time.Second

var admitted = sync.OnceValue(func() *Budget { return NewBudget(decoded().limit) })

// Admission lets a call with large arguments into a node. Those are decoded where the call enters, and again where it
// runs. If new calls competed for memory with those that are halfway, nearly all would be refused after half of their work.
// So only as many enter as can be decoded together. The zero Admission holds nothing.
type Admission struct {
	give  func()
	lapse *time.Timer
}

// Enter waits for up to patience until a call may enter whose decoded arguments take n bytes. The errors are those of
// Reserve.
func (a *Admission) Enter(ctx context.Context, n int, patience time.Duration) error {
	if n <= Allowance {
		return nil
	}
	if err := awaitRoom(ctx, admitted(), n, patience); err != nil {
		return err
	}
	a.give = sync.OnceFunc(func() { admitted().Give(n) })
	return nil
}

// Sent notes that the call now depends on other nodes and on its handler, and so lets the admission lapse.
func (a *Admission) Sent() {
	if a.give != nil {
		a.lapse = time.AfterFunc(admissionLapse, a.give)
	}
}

// Leave makes room for the next call. It may be repeated.
func (a *Admission) Leave() {
	if a.lapse != nil {
		a.lapse.Stop()
	}
	if a.give != nil {
		a.give()
	}
}
