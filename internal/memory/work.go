package memory

import (
	"context"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// A Budget counts bytes as they travel. Working on them takes more: decoded arguments, and whatever a handler reads and
// builds. Like the heap, the limits on that are the process's, since a typed method does not know its node. Waiters
// poll: a channel cannot be shared by the simulations of one process.

const (
	fullDecoded, leastDecoded = 1 << 30, 64 << 20

	// turnMemory is the memory that the process must have for each turn. A handler may hold a few copies of a value of 8 MiB.
	turnMemory = 64 << 20
	leastTurns = 4

	// How long all turns must stay taken before their holders no longer count, with much and with little room in the heap.
	shortLapse, longLapse = 20 * time.Millisecond, 2 * time.Second

	turnPatience = 3 * time.Second
)

var (
	decoded = sync.OnceValue(func() *Budget { return NewBudget(min(max(Allowed()/4, leastDecoded), fullDecoded)) })
	turns   = sync.OnceValue(newTurns)
)

func newTurns() *turnSet { return &turnSet{limit: uint32(Turns()), tight: HeapIsTight} }

// Turns is for how many handlers there is memory, while it is unknown what they will allocate.
func Turns() int { return int(min(max(Allowed()/turnMemory, leastTurns), 1<<20)) }

func pauses() system.Backoff {
	return system.Backoff{First: 100 * time.Microsecond, Limit: 20 * time.Millisecond}
}

// Reserved is a number of bytes of the memory for decoded values.
type Reserved int

// Reserve asks for n bytes for decoded values, and waits for them for up to patience. The first Allowance are free.
// The error is TooLarge if there will never be so many, and else a Refusal.
func Reserve(ctx context.Context, n int, patience time.Duration) (Reserved, error) {
	if n <= Allowance {
		return 0, nil
	}
	if err := awaitRoom(ctx, decoded(), n, patience); err != nil {
		return 0, err
	}
	return Reserved(n), nil
}

// awaitRoom takes n bytes of a budget for decoded values.
func awaitRoom(ctx context.Context, b *Budget, n int, patience time.Duration) error {
	if int64(n) > b.limit {
		return wire.Errorf(wire.TooLarge, "decoding the arguments would take %d MiB of memory, and this node has %d MiB for that: "+
			"send fewer items at a time, or give the node more memory", n>>20, b.limit>>20)
	}
	end := time.Now().Add(patience)
	pause := pauses()
	for !b.Take(n) {
		if time.Now().After(end) || !pause.Sleep(ctx) {
			return Refusal()
		}
	}
	return nil
}

// ReserveUpTo is Reserve for work that must be possible on any node: it asks for all that there is, at most.
func ReserveUpTo(ctx context.Context, n int, patience time.Duration) (Reserved, error) {
	return Reserve(ctx, min(n, int(decoded().limit)), patience)
}

// Release gives the bytes back.
func (r Reserved) Release() {
	if r != 0 {
		decoded().Give(int(r))
	}
}

// Turn is the right to run code of a service, whose use of memory is not known beforehand.
type Turn struct {
	set        *turnSet
	generation uint32
}

// TakeTurn waits until few enough others have a turn. Without turns, a thousand calls with long replies would each be
// preempted with a reply half built. The error is a Refusal. Queries have turns of their own, in their node's pool.
func TakeTurn() (Turn, error) { return turns().take() }

// turnSet counts turns. Handlers that wait or hang must not keep others out for long, so a waiter may begin a new
// generation, in which the turns of the one before do not count.
type turnSet struct {
	limit uint32
	tight func() bool   // reports whether the heap has little room
	state atomic.Uint64 // generation<<32 | its turns that are taken
}

// take waits until try succeeds.
func (s *turnSet) take() (Turn, error) {
	t, ok := s.try()
	if ok {
		return t, nil
	}
	runtime.Gosched() // most turns last microseconds
	began := time.Now()
	pause := pauses()
	generation := t.generation
	since := began
	for {
		t, ok = s.try()
		switch {
		case ok:
			return t, nil
		case time.Since(began) > turnPatience:
			return Turn{}, Refusal()
		case t.generation != generation:
			generation = t.generation
			since = time.Now()
		case time.Since(since) > longLapse, time.Since(since) > shortLapse && !s.tight():
			s.lapse(generation)
			continue
		}
		pause.Sleep(context.Background())
	}
}

// try takes a turn if one is free. The result has the present generation in either case.
func (s *turnSet) try() (Turn, bool) {
	for {
		state := s.state.Load()
		t := Turn{set: s, generation: uint32(state >> 32)}
		if uint32(state) >= s.limit {
			return t, false
		}
		if s.state.CompareAndSwap(state, state+1) {
			return t, true
		}
	}
}

// lapse ends a generation, unless another waiter has.
func (s *turnSet) lapse(generation uint32) {
	for {
		state := s.state.Load()
		if uint32(state>>32) != generation || s.state.CompareAndSwap(state, uint64(generation+1)<<32) {
			return
		}
	}
}

// End gives the turn back. It does nothing for the zero Turn.
func (t Turn) End() {
	for t.set != nil {
		state := t.set.state.Load()
		if uint32(state>>32) != t.generation || t.set.state.CompareAndSwap(state, state-1) {
			return
		}
	}
}

// HeapIsTight reports whether the heap's objects, dead ones too, take an eighth of the memory. It is low, because
// handlers that have just begun have yet to allocate. The live ones alone are known only after a collection, which is
// too late.
func HeapIsTight() bool {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64()) > Allowed()/8
}
