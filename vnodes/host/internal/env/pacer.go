package env

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Pacer keeps bulk work out of the way of requests. Bulk work runs in turns, one at a time
// on a node. While requests arrive, here or at the sending node, each turn is followed by
// a rest as long; longer while a slot is sealed.
type Pacer struct {
	In, Out Throttle  // the operator's limits on transfers
	Hints   *Throttle // on hints that are delivered

	turn    chan struct{}  // a lock: its holder works
	debt    time.Duration  // work not yet rested for, negative after too long a rest; guarded by turn
	yielder system.Yielder // guarded by turn
	asked   atomic.Bool    // a request arrived here since the last turn
	Told    atomic.Bool    // a request arrived at a sending node since the last turn
	Busy    atomic.Bool    // asked, as of the last turn
	queue   atomic.Int32   // goroutines waiting for the turn

	sealed atomic.Int32  // slots whose writers are paused
	seals  chan struct{} // a semaphore of sealsAtOnce
}

const (
	bulkLeast  = time.Millisecond       // less work is not worth a rest
	bulkRest   = 20 * time.Millisecond  // the longest rest: a longer turn was probably preempted
	bulkRound  = StreamTimeout / 4      // bounds the rests of all waiters together, so that no stream times out
	bulkTurn   = 128 << 10              // about the bytes of a turn
	bulkCounts = 1000                   // most turns for one store's digest; its writers may be faster
	bulkSeal   = 100 * time.Millisecond // the longest wait for sealed slots

	// sealsAtOnce is how many slots a source seals at a time. More would compete for disk,
	// raft and CPU, and lengthen the pause of every slot's writers.
	sealsAtOnce = 2
)

func newPacer(rates func() (in, out int64), hintBytes int64) *Pacer {
	return &Pacer{
		Hints: FixedThrottle(hintBytes),
		In: Throttle{limit: func() int64 {
			in, _ := rates()
			return in
		}},
		Out: Throttle{limit: func() int64 {
			_, out := rates()
			return out
		}},
		turn: make(chan struct{}, 1), seals: make(chan struct{}, sealsAtOnce),
	}
}

// Note records that a request has arrived. It loads first, to keep the cache line shared.
func (b *Pacer) Note() {
	if !b.asked.Load() {
		b.asked.Store(true)
	}
}

// Begin waits for the turn; false if ctx has ended. The caller must not block on others during
// its turn, and must call End.
func (b *Pacer) Begin(ctx context.Context) (began time.Time, ok bool) {
	b.queue.Add(1)
	defer b.queue.Add(-1)
	select {
	case b.turn <- struct{}{}:
		return time.Now(), true
	case <-ctx.Done():
		return time.Time{}, false
	}
}

// End rests in proportion to work if requests are arriving, and gives up the turn.
func (b *Pacer) End(ctx context.Context, work time.Duration) {
	defer func() { <-b.turn }()
	b.yielder.After(bulkTurn)
	b.debt += work
	if b.debt < bulkLeast {
		return
	}
	rest := min(b.debt, bulkRest, bulkRound/time.Duration(1+b.queue.Load()))
	b.debt = 0
	asked := b.asked.Swap(false)
	told := b.Told.Swap(false)
	b.Busy.Store(asked)
	began := time.Now()
	if !asked && !told {
		return
	}
	if !system.Sleep(ctx, rest) {
		return
	}
	b.debt = max(rest-time.Since(began), -bulkRest) // on a busy machine a short sleep takes several times as long
	for rested := time.Duration(0); b.sealed.Load() > 0 && rested < bulkSeal; rested += bulkLeast {
		if !system.Sleep(ctx, bulkLeast) {
			return
		}
	}
}

// Count brings the digest of st up to date in turns, so that its next Digest is quick.
func (b *Pacer) Count(ctx context.Context, st storage.Store) {
	c, more := st.(storage.Counter)
	for turns := 0; more && turns < bulkCounts; turns++ {
		began, ok := b.Begin(ctx)
		if !ok {
			return
		}
		more = c.CountSome()
		b.End(ctx, time.Since(began))
	}
}

// Seal holds back bulk work while a slot's writers are paused: until unseal, which is
// idempotent, or for most.
func (b *Pacer) Seal(most time.Duration) (unseal func()) {
	b.sealed.Add(1)
	unseal = sync.OnceFunc(func() { b.sealed.Add(-1) })
	time.AfterFunc(most, unseal)
	return unseal
}

// SealInTurn is Seal for a source; it waits until few enough slots are sealed. false if
// ctx has ended.
func (b *Pacer) SealInTurn(ctx context.Context, most time.Duration) (unseal func(), ok bool) {
	select {
	case b.seals <- struct{}{}:
	case <-ctx.Done():
		return nil, false
	}
	resume := b.Seal(most)
	leave := sync.OnceFunc(func() { <-b.seals })
	time.AfterFunc(most, leave)
	return func() {
		resume()
		leave()
	}, true
}

// Throttle limits bytes per second. An idle throttle admits at once, and a changed limit also
// applies to callers that wait already.
type Throttle struct {
	limit func() int64 // bytes per second; less than 1 for no limit

	mu   sync.Mutex    // held for arithmetic
	debt pressure.Debt // at the time at
	at   time.Time
}

// FixedThrottle returns a throttle whose limit never changes.
func FixedThrottle(perSecond int64) *Throttle {
	return &Throttle{limit: func() int64 { return perSecond }}
}

// throttleRecheck is how long a waiting caller goes by a limit that may have changed.
const throttleRecheck = 100 * time.Millisecond

// Pass waits until n more bytes may pass; false if ctx has ended.
func (t *Throttle) Pass(ctx context.Context, n int) bool {
	for {
		wait := t.try(n, time.Now())
		if wait <= 0 {
			return ctx.Err() == nil
		}
		if !system.Sleep(ctx, min(wait, throttleRecheck)) {
			return false
		}
	}
}

// try lets n bytes pass at now, or says how long to wait.
func (t *Throttle) try(n int, now time.Time) time.Duration {
	limit := pressure.Rate(t.limit())
	t.mu.Lock()
	defer t.mu.Unlock()
	if limit < 1 {
		t.debt = 0
		return 0
	}
	t.debt.Repay(limit, now.Sub(t.at), 0)
	t.at = now
	if t.debt > 0 {
		return max(limit.TimeFor(t.debt), 1) // 0 would admit without charging
	}
	t.debt = pressure.Debt(n)
	return 0
}
