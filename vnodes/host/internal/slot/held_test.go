package slot

import (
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
		h := heldRequests{wake: func() { woken <- struct{}{} }}
		h.add(numbered(0))
		h.add(dueIn(2, 2*time.Second))
		h.add(dueIn(1, time.Second))
		h.add(dueIn(3, 3*time.Second))
		var got numbers
		for _, want := range []uint64{1, 2} {
			<-woken
			h.dropLate(got.add)
			got.expect(t, want)
		}
		for _, r := range h.stop() {
			got.add(r)
		}
		got.expect(t, 0, 3)
	})
}
