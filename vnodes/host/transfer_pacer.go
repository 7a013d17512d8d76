package host

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// pacer keeps bulk work out of the way of requests. Bulk work runs in turns, one at a time
// on a node. While requests arrive, here or at the sending node, each turn is followed by
// a rest as long; longer while a slot is sealed.
type pacer struct {
	in, out throttle // the operator's limits on transfers

	turn    chan struct{}  // a lock: its holder works
	debt    time.Duration  // work not yet rested for; guarded by turn
	yielder system.Yielder // guarded by turn
	asked   atomic.Bool    // a request arrived here since the last turn
	told    atomic.Bool    // a request arrived at a sending node since the last turn
	busy    atomic.Bool    // asked, as of the last turn
	queue   atomic.Int32   // goroutines waiting for the turn

	sealed atomic.Int32  // slots whose writers are paused
	seals  chan struct{} // a semaphore of sealsAtOnce
}

const (
	bulkLeast  = time.Millisecond       // less work is not worth a rest
	bulkRest   = 20 * time.Millisecond  // the longest rest: a longer turn was probably preempted
	bulkRound  = pipeTimeout / 4        // bounds the rests of all waiters together, so that no stream times out
	bulkBytes  = 4 << 10                // a smaller chunk needs no turn
	bulkTurn   = 128 << 10              // about the bytes of a turn
	bulkSource = 2                      // weight of a source's work: its targets work while it rests
	bulkCounts = 1000                   // most turns for one store's digest; its writers may be faster
	bulkSeal   = 100 * time.Millisecond // the longest wait for sealed slots

	// sealsAtOnce is how many slots a source seals at a time. More would compete for disk,
	// raft and CPU, and lengthen the pause of every slot's writers.
	sealsAtOnce = 2
)

func newPacer(rates func() (in, out int64)) *pacer {
	return &pacer{
		in:   throttle{limit: func() int64 { in, _ := rates(); return in }},
		out:  throttle{limit: func() int64 { _, out := rates(); return out }},
		turn: make(chan struct{}, 1), seals: make(chan struct{}, sealsAtOnce),
	}
}

// note records that a request has arrived. It loads first, to keep the cache line shared.
func (b *pacer) note() {
	if !b.asked.Load() {
		b.asked.Store(true)
	}
}

// begin waits for the turn; false if ctx has ended. The caller must not block on others during
// its turn, and must call end.
func (b *pacer) begin(ctx context.Context) (began time.Time, ok bool) {
	b.queue.Add(1)
	defer b.queue.Add(-1)
	select {
	case b.turn <- struct{}{}:
		return time.Now(), true
	case <-ctx.Done():
		return time.Time{}, false
	}
}

// end rests in proportion to work if requests are arriving, and gives up the turn.
func (b *pacer) end(ctx context.Context, work time.Duration) {
	defer func() { <-b.turn }()
	b.yielder.After(bulkTurn)
	b.debt += work
	if b.debt < bulkLeast {
		return
	}
	rest := min(b.debt, bulkRest, bulkRound/time.Duration(1+b.queue.Load()))
	b.debt = 0
	asked, told := b.asked.Swap(false), b.told.Swap(false)
	b.busy.Store(asked)
	if !asked && !told || !pause(ctx, rest) {
		return
	}
	for rested := time.Duration(0); b.sealed.Load() > 0 && rested < bulkSeal && pause(ctx, bulkLeast); rested += bulkLeast {
	}
}

// count brings the digest of st up to date in turns, so that its next Digest is quick.
func (b *pacer) count(ctx context.Context, st storage.Store) {
	c, more := st.(storage.Counter)
	for turns := 0; more && turns < bulkCounts; turns++ {
		began, ok := b.begin(ctx)
		if !ok {
			return
		}
		more = c.CountSome()
		b.end(ctx, time.Since(began))
	}
}

// seal holds back bulk work while a slot's writers are paused: until unseal, which is
// idempotent, or for most.
func (b *pacer) seal(most time.Duration) (unseal func()) {
	b.sealed.Add(1)
	unseal = sync.OnceFunc(func() { b.sealed.Add(-1) })
	time.AfterFunc(most, unseal)
	return unseal
}

// sealInTurn is seal for a source; it waits until few enough slots are sealed. false if
// ctx has ended.
func (b *pacer) sealInTurn(ctx context.Context, most time.Duration) (unseal func(), ok bool) {
	select {
	case b.seals <- struct{}{}:
	case <-ctx.Done():
		return nil, false
	}
	calm, leave := b.seal(most), sync.OnceFunc(func() { <-b.seals })
	time.AfterFunc(most, leave)
	return func() { calm(); leave() }, true
}

// throttle limits bytes per second. An idle throttle admits at once, and a changed limit also
// applies to callers that wait already.
type throttle struct {
	limit func() int64 // bytes per second; less than 1 for no limit

	mu   sync.Mutex // held for arithmetic
	debt float64    // bytes that have passed and are not paid for, at time at
	at   time.Time
}

func fixedThrottle(perSecond int64) *throttle {
	return &throttle{limit: func() int64 { return perSecond }}
}

// throttleRecheck is how long a waiting caller goes by a limit that may have changed.
const throttleRecheck = 100 * time.Millisecond

// pass waits until n more bytes may pass; false if ctx has ended.
func (t *throttle) pass(ctx context.Context, n int) bool {
	for {
		wait := t.try(n, time.Now())
		if wait <= 0 {
			return ctx.Err() == nil
		}
		if !pause(ctx, min(wait, throttleRecheck)) {
			return false
		}
	}
}

// try lets n bytes pass at now, or says how long to wait.
func (t *throttle) try(n int, now time.Time) time.Duration {
	limit := float64(t.limit())
	t.mu.Lock()
	defer t.mu.Unlock()
	if limit < 1 {
		t.debt = 0
		return 0
	}
	t.debt = max(0, t.debt-limit*now.Sub(t.at).Seconds())
	t.at = now
	if t.debt > 0 {
		return max(time.Duration(t.debt/limit*float64(time.Second)), 1) // 0 would admit without charging
	}
	t.debt = float64(n)
	return 0
}
