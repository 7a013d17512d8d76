package slot

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func newInbox(attend func()) *inbox {
	b := new(inbox)
	b.init(attend, nil)
	return b
}

var ownWork = message{do: func(*Vnode) {}}

func numbered(n uint64) *wire.Request { return &wire.Request{Gen: n} }

// numbers collects those of the requests that a part hands out.
type numbers []uint64

func (n *numbers) add(r *wire.Request) { *n = append(*n, r.Gen) }

// expect checks the numbers since its last call.
func (n *numbers) expect(t *testing.T, want ...uint64) {
	t.Helper()
	if !slices.Equal(*n, want) {
		t.Errorf("got the requests %v, want %v", *n, want)
	}
	*n = nil
}

// Messages are taken in the order in which they came, whatever comes meanwhile, and an inbox
// that was full keeps no memory for that.
func TestInbox(t *testing.T) {
	b := newInbox(nil)
	draw := rand.New(rand.NewPCG(1, 2))
	added, taken := uint64(0), uint64(0)
	for range 20_000 {
		if added-taken < uint64(draw.IntN(3*queueKept)) {
			if b.offer(message{req: numbered(added)}) != entered {
				t.Fatal("it is not closed")
			}
			added++
		} else if added > taken {
			if m, ok, _ := b.take(); !ok || m.req.Gen != taken {
				t.Fatalf("%+v, %v, want number %d", m, ok, taken)
			}
			taken++
		}
		if b.len() != int(added-taken) {
			t.Fatalf("%d wait, not %d", b.len(), added-taken)
		}
	}
	for b.len() < inboxSize {
		b.offer(message{})
	}
	if b.offer(message{}) != inboxFull {
		t.Error("it is full")
	}
	b.close()
	if b.offer(ownWork) != inboxClosed {
		t.Error("it is closed")
	}
	n := 0
	for _, ok, _ := b.take(); ok; _, ok, _ = b.take() {
		n++
	}
	if n != inboxSize || cap(b.queue.list) > queueKept {
		t.Errorf("%d taken after the end, and room for %d kept", n, cap(b.queue.list))
	}
}

func TestOverloadedInboxTakesOnlyOwnWork(t *testing.T) {
	b := newInbox(nil)
	for range inboxSize {
		b.offer(ownWork)
	}
	if got := b.offer(message{req: numbered(1)}); got != inboxFull || !b.overloaded() {
		t.Errorf("a request gets %d; overloaded: %v", got, b.overloaded())
	}
	if got := b.offer(ownWork); got != entered || b.outstanding() != inboxSize+1 {
		t.Errorf("own work gets %d, and %d are outstanding", got, b.outstanding())
	}
}

func TestTurnIsBorrowedOnlyFromAnIdleWorker(t *testing.T) {
	b := newInbox(nil)
	check := func(when string, want bool) {
		t.Helper()
		ran := false
		got := b.borrowTurn(func() { ran = b.borrowed })
		if got != want || ran != want || b.borrowed {
			t.Errorf("%s: borrowed %v and ran %v, want %v", when, got, ran, want)
		}
	}
	b.firstTurn(func() { check("in the first turn", false) })
	check("idle", true)
	b.offer(ownWork)
	check("behind a message", false)
	b.close()
	b.run(func(message) { check("during a message", false) })
	check("idle again", true)
	b.lastTurn(func() {})
	check("after the last turn", false)
}

func TestInboxAllocatesNothing(t *testing.T) {
	b, r, ran := newInbox(func() {}), numbered(1), 0
	allocs := testing.AllocsPerRun(100, func() {
		b.offer(message{req: r})
		b.dismiss()
		b.run(func(message) { ran++ })
		b.borrowTurn(func() { ran++ })
	})
	if allocs != 0 || ran != 2*101 {
		t.Errorf("%v allocations, %d turns", allocs, ran)
	}
}
