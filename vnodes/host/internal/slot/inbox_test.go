package slot

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Messages are taken in the order in which they came, whatever comes meanwhile, and an inbox
// that was full keeps no memory for that.
func TestInbox(t *testing.T) {
	b := newInbox(nil)
	draw := rand.New(rand.NewPCG(1, 2))
	added, taken := uint64(0), uint64(0)
	for range 20_000 {
		if added-taken < uint64(draw.IntN(3*inboxKept)) {
			if ok, _ := b.add(message{req: &wire.Request{Gen: added}}, math.MaxInt); !ok {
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
		b.add(message{}, inboxSize)
	}
	if ok, closed := b.add(message{}, inboxSize); ok || closed {
		t.Error("it is full")
	}
	b.close()
	if ok, closed := b.add(message{}, math.MaxInt); ok || !closed {
		t.Error("it is closed")
	}
	n := 0
	for _, ok, _ := b.take(); ok; _, ok, _ = b.take() {
		n++
	}
	if n != inboxSize || cap(b.list) > inboxKept {
		t.Errorf("%d taken after the end, and room for %d kept", n, cap(b.list))
	}
}
