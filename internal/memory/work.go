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

// A node's Budget counts the bytes of requests and replies. Working on them takes more memory: for the decoded arguments,
// and for whatever a handler reads and builds. This file limits those. The limits are shared by all nodes of the process,
// because a typed method does not know its node. A caller that must wait polls instead of blocking on a channel, because a
// channel cannot be shared between the simulations (synctest bubbles) of one test process.

const (
	fullDecoded, leastDecoded = 1 << 30, 64 << 20

	// placeMemory is the memory that is assumed for each running handler, which may hold a few copies of a value of 8 MiB.
	placeMemory = 64 << 20
	leastPlaces = 4

	// A caller that has waited this long for a Place stops counting the present holders: after shortLapse if the heap has
	// room, and otherwise after longLapse. See placeSet.
	shortLapse, longLapse = 20 * time.Millisecond, 2 * time.Second

	placePatience = 3 * time.Second
)

var (
	decoded = sync.OnceValue(func() *Budget { return NewBudget(min(max(Allowed()/4, leastDecoded), fullDecoded)) })
	places  = sync.OnceValue(newPlaces)
)

func newPlaces() *placeSet { return &placeSet{limit: uint32(Places()), tight: HeapIsTight} }

// Places returns how many handlers may run at once while it is unknown what they will allocate: one for each placeMemory that
// the process may use, and at least leastPlaces.
func Places() int { return int(min(max(Allowed()/placeMemory, leastPlaces), 1<<20)) }

func pauses() system.Backoff {
	return system.Backoff{First: 100 * time.Microsecond, Limit: 20 * time.Millisecond}
}

// Reserved is a number of bytes of the memory for decoded values.
type Reserved int

// Reserve asks for n bytes for decoded values, and waits for them for up to patience. If n is at most Allowance, it
// succeeds without counting them. The error is TooLarge if n exceeds the whole limit, and otherwise a Refusal.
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

// ReserveUpTo is Reserve for work that must be possible even on the smallest node. If n exceeds the whole limit, it
// reserves the whole limit instead of failing.
func ReserveUpTo(ctx context.Context, n int, patience time.Duration) (Reserved, error) {
	return Reserve(ctx, min(n, int(decoded().limit)), patience)
}

// Release gives the bytes back.
func (r Reserved) Release() {
	if r != 0 {
		decoded().Give(int(r))
	}
}

// Place is one unit of the semaphore that limits how many handlers run at once.
type Place struct {
	set        *placeSet
	generation uint32
}

// TakePlace waits until fewer than [Places] others hold a Place, and fails with a Refusal after placePatience. Queries do not
// call it: their node's pool has a limit of the same kind.
func TakePlace() (Place, error) { return places().take() }

// placeSet is a counting semaphore whose places expire.
//
// Nobody knows beforehand how much a service's code will allocate, so the only thing to limit is how many handlers run.
// Without a limit, a thousand calls with large replies would each be preempted with a reply half built. But an ordinary
// semaphore would let a few handlers that sleep or hang stop all others, although they may hold next to no memory.
//
// So places belong to a generation, and only those of the present generation count. A caller that has waited for too long
// in one generation begins the next, in which all places are free. Too long is 20 ms while the heap has room, and 2 s
// while it is tight, when the holders probably do use memory. Slow handlers therefore limit the rate at which others start,
// and cannot stop them. The Release of an earlier generation's Place does nothing, so the count is never too low for the present
// one.
type placeSet struct {
	limit uint32
	tight func() bool   // reports whether the heap has little room
	state atomic.Uint64 // generation<<32 | its places that are taken
}

// take waits until try succeeds.
func (s *placeSet) take() (Place, error) {
	p, ok := s.try()
	if ok {
		return p, nil
	}
	runtime.Gosched() // most places are held for microseconds
	began := time.Now()
	pause := pauses()
	generation := p.generation
	since := began
	for {
		p, ok = s.try()
		switch {
		case ok:
			return p, nil
		case time.Since(began) > placePatience:
			return Place{}, Refusal()
		case p.generation != generation:
			generation = p.generation
			since = time.Now()
		case time.Since(since) > longLapse, time.Since(since) > shortLapse && !s.tight():
			s.lapse(generation)
			continue
		}
		pause.Sleep(context.Background())
	}
}

// try takes a place if one is free. The result has the present generation in either case.
func (s *placeSet) try() (Place, bool) {
	for {
		state := s.state.Load()
		p := Place{set: s, generation: uint32(state >> 32)}
		if uint32(state) >= s.limit {
			return p, false
		}
		if s.state.CompareAndSwap(state, state+1) {
			return p, true
		}
	}
}

// lapse begins the generation after the given one, unless another waiter has done so.
func (s *placeSet) lapse(generation uint32) {
	for {
		state := s.state.Load()
		if uint32(state>>32) != generation || s.state.CompareAndSwap(state, uint64(generation+1)<<32) {
			return
		}
	}
}

// Release gives the place back. It does nothing for the zero Place.
func (p Place) Release() {
	for p.set != nil {
		state := p.set.state.Load()
		if uint32(state>>32) != p.generation || p.set.state.CompareAndSwap(state, state-1) {
			return
		}
	}
}

// HeapIsTight reports whether the heap's objects take over an eighth of the allowed memory. The threshold is low, because
// handlers that have just begun have yet to allocate. Garbage counts too: the size of the live objects alone is known only
// after a collection, which is too late.
func HeapIsTight() bool {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64()) > Allowed()/8
}

// HeapIsShort reports whether the objects that the last collection has found alive leave the collector too little room. It
// lets the heap double between two collections, and a node also has memory outside the heap. So the heap is short from a
// third of the allowed memory on, or from half of the runtime's present limit.
func HeapIsShort() bool {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() > min(uint64(Allowed()/3), samples[1].Value.Uint64()/2)
}
