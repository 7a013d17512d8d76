package host

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// bulk keeps the records that move from the way of requests. Whatever reads or writes
// many of them does that in turns, one at a time on a node. While requests come, here or to
// the node that sends the records, it rests several times as long as it has worked, many
// times where processors are scarce, and while writers wait for a slot to change hands it
// rests until they need not.
type bulk struct {
	turn   chan struct{} // one slot: who holds it works
	debt   time.Duration // to rest; of who holds the turn, as the next
	share  time.Duration // how many times as long as work a rest is, bulkShare to bulkScarce
	asked  atomic.Bool   // a request has come since the last look
	told   atomic.Bool   // likewise, to the node that sends us records
	busy   atomic.Bool   // one had come here at the last look
	queue  atomic.Int32  // who waits for the turn
	sealed atomic.Int32  // slots for which writers wait here
	seals  chan struct{} // of sealsAtOnce: who holds one has a slot sealed, or is about to
}

const (
	bulkLeast  = time.Millisecond        // of a rest: for less it is not worth to wake
	bulkMost   = 20 * time.Millisecond   // of work that a rest is for: who works may be preempted in between
	bulkRest   = 200 * time.Millisecond  // the longest rest
	bulkRound  = pipeTimeout / 4         // all rests until everybody has had a turn, at most: no stream must seem to be broken
	bulkBytes  = 4 << 10                 // below that it is not many
	bulkShare  = 5                       // how many times as long as work a rest is
	bulkScarce = 12                      // the same where processors are scarce
	bulkLate   = 1200 * time.Microsecond // who wakes that much too late had to wait for a processor: the runtime's timers alone are late by a millisecond at most
	bulkSource = 2                       // how much work what a source reads counts for: one that leaves has several targets, and each works while it rests
	bulkCounts = 1000                    // turns for one store: its writers may be faster
	bulkSeal   = 100 * time.Millisecond  // for how long at most a turn waits for seals

	// sealsAtOnce is how many slots a source seals at a time. What several folds leave to
	// do at their ends would else meet at the disks, in raft and on the processors, and
	// the writers of each slot would wait for all.
	sealsAtOnce = 2
)

func newBulk() *bulk {
	return &bulk{turn: make(chan struct{}, 1), seals: make(chan struct{}, sealsAtOnce), share: bulkShare}
}

// note takes note of a request. Nearly always that is a read of what all processors share.
func (b *bulk) note() {
	if !b.asked.Load() {
		b.asked.Store(true)
	}
}

// begin waits for the turn; false if ctx has ended. The caller waits for nobody
// while it has it, and must call end.
func (b *bulk) begin(ctx context.Context) (began time.Time, ok bool) {
	b.queue.Add(1)
	defer b.queue.Add(-1)
	select {
	case b.turn <- struct{}{}:
		return time.Now(), true
	case <-ctx.Done():
		return time.Time{}, false
	}
}

// end rests if requests come, for the work that was done or caused, and gives up the turn.
func (b *bulk) end(ctx context.Context, work time.Duration) {
	defer func() { <-b.turn }()
	b.debt += work
	if b.debt < bulkLeast {
		return
	}
	rest := min(min(b.debt, bulkMost)*b.share, bulkRest, bulkRound/time.Duration(1+b.queue.Load()))
	began := time.Now()
	b.debt = 0
	asked, told := b.asked.Swap(false), b.told.Swap(false)
	b.busy.Store(asked)
	if !asked && !told || !pause(ctx, rest) {
		return
	}
	b.woke(time.Since(began) - rest)
	for rested := time.Duration(0); b.sealed.Load() > 0 && rested < bulkSeal && pause(ctx, bulkLeast); rested += bulkLeast {
	}
}

// woke takes note of how late a rest has ended: requests wait for processors as well then.
func (b *bulk) woke(late time.Duration) {
	if late > bulkLate {
		b.share = min(2*b.share, bulkScarce)
		return
	}
	b.share = max(b.share-1, bulkShare)
}

// count counts what st has to, so that its next Digest has little to do.
func (b *bulk) count(ctx context.Context, st storage.Store) {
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

// seal says that writers wait until unseal is called, which may be done twice, or that
// they have waited for most.
func (b *bulk) seal(most time.Duration) (unseal func()) {
	b.sealed.Add(1)
	unseal = sync.OnceFunc(func() { b.sealed.Add(-1) })
	time.AfterFunc(most, unseal)
	return unseal
}

// sealInTurn is seal for a source; it waits until few enough slots are sealed. false if
// ctx has ended.
func (b *bulk) sealInTurn(ctx context.Context, most time.Duration) (unseal func(), ok bool) {
	select {
	case b.seals <- struct{}{}:
	case <-ctx.Done():
		return nil, false
	}
	calm, leave := b.seal(most), sync.OnceFunc(func() { <-b.seals })
	time.AfterFunc(most, leave)
	return func() { calm(); leave() }, true
}

// inTurn is take, in a turn of bulk work if the frame brings records for which nobody waits.
func (rc *receiver) inTurn(ctx context.Context, f *wire.Frame, many bool) (done <-chan error) {
	if !many || len(f.Body) < bulkBytes || rc.open.Mode != modeStage { // merging waits for the disk
		return rc.take(f)
	}
	began, ok := rc.m.bulk.begin(ctx)
	if !ok {
		return settled(ctx.Err())
	}
	if f.Flags&wire.FlagBusy != 0 {
		rc.m.bulk.told.Store(true)
	}
	defer func() { rc.m.bulk.end(ctx, time.Since(began)) }()
	return rc.take(f)
}
