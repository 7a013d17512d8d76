package permits

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// witness is what a node knows about the home's past, and the home may not. The node tells it in a greeting, which it repeats
// until that is committed.
//
// What it knows of a birth counts only until it has told that, and for less than olderLeaseTime. Any later, a keeper could have
// granted permits, and the home could have lost those.
type witness struct {
	mu       sync.Mutex
	unused   time.Time // until then no try had run under a limit
	unborn   time.Time // the home did not exist then
	losses   uint64    // counts the events in which it may have lost records
	told     uint64    // so many of them are committed
	owed     bool      // a greeting is to be sent
	greeting bool      // a goroutine is sending it
}

func (w *witness) knowsOfLoss() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.losses > w.told
}

// NoteUnused says that no try has run under a limit in this cluster, as in a new one or a standby. UseRecords must follow.
func (b *Broker) NoteUnused() {
	b.witness.mu.Lock()
	defer b.witness.mu.Unlock()
	b.witness.unused = time.Now()
}

// NoteBirth says that the home did not exist at that time. UseRecords must follow.
func (b *Broker) NoteBirth(after time.Time) {
	b.witness.mu.Lock()
	defer b.witness.mu.Unlock()
	b.witness.unborn = after
}

// NoteLoss says that the home may have lost records. A keeper on this node grants nothing from now on, until its wait is over.
// It does not block.
func (b *Broker) NoteLoss() {
	b.witness.mu.Lock()
	b.witness.losses++
	b.witness.mu.Unlock()
	b.Greet()
}

// Greet sends the home a greeting in the background, if permits are records.
func (b *Broker) Greet() {
	w := &b.witness
	w.mu.Lock()
	defer w.mu.Unlock()
	w.owed = true
	if !w.greeting && b.protocol.Load().records {
		w.greeting = b.workers.Go(b.greet)
	}
}

func (b *Broker) greet() {
	w := &b.witness
	backoff := system.Backoff{First: 10 * time.Millisecond, Limit: time.Second}
	for {
		settled := b.awaitSettled()
		g, losses := b.nextGreeting()
		if g == nil {
			return
		}
		g.Settled = settled
		err := b.command(b.ctx, &request{Greeting: g}, new(reply))
		w.mu.Lock()
		if err == nil {
			w.told = losses
			w.unused = time.Time{}
			w.unborn = time.Time{}
		} else {
			w.owed = true
		}
		w.mu.Unlock()
		if err != nil {
			backoff.Sleep(b.ctx)
		}
	}
}

// nextGreeting returns nil if none is owed. losses is how many the greeting covers.
func (b *Broker) nextGreeting() (_ *greeting, losses uint64) {
	w := &b.witness
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.owed || b.ctx.Err() != nil || !b.protocol.Load().records {
		w.greeting = false
		return nil, 0
	}
	w.owed = false
	const fresh = olderLeaseTime - commandTime
	return &greeting{Unused: time.Since(w.unused) < fresh, Young: time.Since(w.unborn) < fresh, Loss: w.losses > w.told}, w.losses
}
