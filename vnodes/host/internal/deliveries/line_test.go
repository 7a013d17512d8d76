package deliveries

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/host/internal/fairqueue"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

func TestLineServesSendersRoundRobin(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := Line{Wake: func() bool { return true }}
		sender := func(n uint64) messages.Source { return messages.Source{byte(n)} }
		var ran, skipped numbers
		handle := func(r *wire.Request) {
			if l.overdue {
				skipped.add(r)
				return
			}
			ran.add(r)
			l.Charge(sender(r.Gen), 2*fairqueue.ShortTurn)
		}
		l.Charge(sender(0), 2*fairqueue.ShortTurn)
		for n := range uint64(4) {
			l.Add(numbered(n), sender(n))
		}
		l.Resume(handle)
		ran.expect(t, 1)
		skipped.expect(t)

		time.Sleep(lineTime + 1)
		l.Resume(handle)
		ran.expect(t, 2)
		skipped.expect(t, 0, 3)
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
