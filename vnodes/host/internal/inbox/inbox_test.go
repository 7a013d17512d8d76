package inbox

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func newInbox(attend func()) *Inbox[int] {
	b := new(Inbox[int])
	b.Init(attend, nil)
	return b
}

var ownWork = Message[int]{Do: func(int) {}}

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
			if b.Offer(Message[int]{Request: numbered(added)}) != Entered {
				t.Fatal("it is not closed")
			}
			added++
		} else if added > taken {
			if m, ok, _ := b.take(); !ok || m.Request.Gen != taken {
				t.Fatalf("%+v, %v, want number %d", m, ok, taken)
			}
			taken++
		}
		if b.Len() != int(added-taken) {
			t.Fatalf("%d wait, not %d", b.Len(), added-taken)
		}
	}
	for b.Len() < Size {
		b.Offer(Message[int]{})
	}
	if b.Offer(Message[int]{}) != Full {
		t.Error("it is full")
	}
	b.Close()
	if b.Offer(ownWork) != Closed {
		t.Error("it is closed")
	}
	n := 0
	for _, ok, _ := b.take(); ok; _, ok, _ = b.take() {
		n++
	}
	if n != Size || cap(b.queue.list) > queueKept {
		t.Errorf("%d taken after the end, and room for %d kept", n, cap(b.queue.list))
	}
}

func TestOverloadedInboxTakesOnlyOwnWork(t *testing.T) {
	b := newInbox(nil)
	for range Size {
		b.Offer(ownWork)
	}
	if got := b.Offer(Message[int]{Request: numbered(1)}); got != Full || !b.Overloaded() {
		t.Errorf("a request gets %d; overloaded: %v", got, b.Overloaded())
	}
	if got := b.Offer(ownWork); got != Entered || b.Outstanding() != Size+1 {
		t.Errorf("own work gets %d, and %d are outstanding", got, b.Outstanding())
	}
}

func TestTurnIsBorrowedOnlyFromAnIdleWorker(t *testing.T) {
	b := newInbox(nil)
	check := func(when string, want bool) {
		t.Helper()
		ran := false
		got := b.BorrowTurn(0, func(int) { ran = b.borrowed })
		if got != want || ran != want || b.borrowed {
			t.Errorf("%s: borrowed %v and ran %v, want %v", when, got, ran, want)
		}
	}
	b.FirstTurn(func() { check("in the first turn", false) })
	check("idle", true)
	b.Offer(ownWork)
	check("behind a message", false)
	b.Close()
	b.Run(func(Message[int]) { check("during a message", false) })
	check("idle again", true)
	b.LastTurn(func() {})
	check("after the last turn", false)
}

func TestInboxAllocatesNothing(t *testing.T) {
	b, r, ran := newInbox(func() {}), numbered(1), 0
	allocs := testing.AllocsPerRun(100, func() {
		b.Offer(Message[int]{Request: r})
		b.dismiss()
		b.Run(func(Message[int]) { ran++ })
		b.BorrowTurn(0, func(int) { ran++ })
	})
	if allocs != 0 || ran != 2*101 {
		t.Errorf("%v allocations, %d turns", allocs, ran)
	}
}
