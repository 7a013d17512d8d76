package held

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func dueIn(n uint64, d time.Duration) *wire.Request {
	return &wire.Request{Gen: n, Deadline: time.Now().Add(d)}
}

func TestHeldRequestsEndAtTheirOwnDeadlines(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		woken := make(chan struct{})
		h := Requests{Wake: func() { woken <- struct{}{} }}
		h.Add(numbered(0))
		h.Add(dueIn(2, 2*time.Second))
		h.Add(dueIn(1, time.Second))
		h.Add(dueIn(3, 3*time.Second))
		var got numbers
		for _, want := range []uint64{1, 2} {
			<-woken
			h.DropLate(got.add)
			got.expect(t, want)
		}
		for _, r := range h.Stop() {
			got.add(r)
		}
		got.expect(t, 0, 3)
	})
}

func numbered(n uint64) *wire.Request { return &wire.Request{Gen: n} }

// numbers collects those of the requests that are handed out.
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
