package memory

import (
	"context"
	"sync"
	"time"
)

// admissionLapse is how long a call still holds its admission after Sent. Without this limit, calls for one key whose
// handler hangs would keep all other large calls out.
const admissionLapse = 2 * time.Second

var admitted = sync.OnceValue(func() *Budget { return NewBudget(decoded().limit) })

// Admission limits how many HTTP calls with large arguments are in a node at once.
//
// Such a call needs memory twice: its arguments are decoded where it enters, to validate them, and again where its handler
// runs. [Reserve] covers each of these steps, but is not enough. Under load, new calls would take the memory that older
// calls need for their second step, and nearly all calls would be refused after half of their work. So a call first takes
// the same number of bytes from a second budget of the same size, and keeps them through both steps. Only as many calls
// enter as can be decoded together, and the others wait before they have cost anything.
//
// The zero Admission holds nothing.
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

// Sent notes that the call has been passed on. Its duration now depends on other nodes and on its handler, so the admission
// ends by itself after admissionLapse.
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
