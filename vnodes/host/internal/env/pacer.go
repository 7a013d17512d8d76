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

// Pacer keeps bulk work, such as copying or scanning a partition, out of the way of requests.
//
// Goroutines have no priorities, and a fixed limit in bytes a second is too low for an idle node and too high for a
// busy one. So bulk work runs in short time slices, one at a time on a node, under the pacer's lock. While requests
// arrive, here or at the sending node, each slice is followed by a rest of the same length. The lock is held during the
// rest, so all bulk work together gets about half of one processor. Without requests there is no rest. The rest is
// longer while a slot is sealed for a handoff, since that slot's writers are waiting.
type Pacer struct {
	In, Out Throttle  // the operator's limits on transfers
	Hints   *Throttle // on hints that are delivered

	lock    chan struct{}  // held for a slice and its rest
	debt    time.Duration  // work not yet rested for, negative after too long a rest; guarded by lock
	yielder system.Yielder // guarded by lock
	asked   atomic.Bool    // a request arrived here since the last slice
	Told    atomic.Bool    // a request arrived at a sending node since the last slice
	Busy    atomic.Bool    // asked, as of the last slice
	queue   atomic.Int32   // goroutines waiting for the lock

	sealed atomic.Int32  // slots whose writers are paused
	seals  chan struct{} // a semaphore of sealsAtOnce
}

const (
	bulkLeast  = time.Millisecond       // less work is not worth a rest
	bulkRest   = 20 * time.Millisecond  // the longest rest: a longer slice was probably preempted
	bulkRound  = StreamTimeout / 4      // bounds the rests of all waiters together, so that no stream times out
	bulkSlice  = 128 << 10              // about the bytes of a slice
	bulkCounts = 1000                   // most slices for one store's digest; its writers may be faster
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
		lock: make(chan struct{}, 1), seals: make(chan struct{}, sealsAtOnce),
	}
}

// Note records that a request has arrived. It loads first, to keep the cache line shared.
func (b *Pacer) Note() {
	if !b.asked.Load() {
		b.asked.Store(true)
	}
}

// Begin waits for the lock, and starts a time slice; false if ctx has ended. The caller must not block on others during
// its slice, and must call End.
func (b *Pacer) Begin(ctx context.Context) (began time.Time, ok bool) {
	b.queue.Add(1)
	defer b.queue.Add(-1)
	select {
	case b.lock <- struct{}{}:
		return time.Now(), true
	case <-ctx.Done():
		return time.Time{}, false
	}
}

// End rests in proportion to work if requests are arriving, and releases the lock.
func (b *Pacer) End(ctx context.Context, work time.Duration) {
	defer func() { <-b.lock }()
	b.yielder.After(bulkSlice)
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

// Count brings the digest of st up to date in slices, so that its next Digest is quick.
func (b *Pacer) Count(ctx context.Context, st storage.Store) {
	c, more := st.(storage.Counter)
	for n := 0; more && n < bulkCounts; n++ {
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

// AwaitSeal is Seal for a source; it waits until few enough slots are sealed. false if
// ctx has ended.
func (b *Pacer) AwaitSeal(ctx context.Context, most time.Duration) (unseal func(), ok bool) {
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
