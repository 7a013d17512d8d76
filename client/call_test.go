package client

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Calls share their link's timer. Each is hedged once and ends on time, also if it is due before older ones.
func TestCallsExpireInAnyOrder(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 3*time.Hour)
		nc, silent := net.Pipe()
		c := &Client{born: time.Now()}
		c.calls.New = func() any { return newCall() }
		l := newLink(c, newPeer(c, "n1", "n1", ""), nc)
		var ends, callers sync.WaitGroup
		ends.Go(l.write)
		ends.Go(func() { _, _ = io.Copy(io.Discard, silent) })
		for _, timeout := range []time.Duration{time.Minute, time.Second, hedgeAfter / 4, hedgeAfter, time.Hour} {
			callers.Go(func() {
				var hedges, want []time.Duration
				if timeout > hedgeAfter {
					want = append(want, hedgeAfter)
				}
				h, begun := wire.Header{Kind: wire.KindRequest, Op: wire.OpQuery}, time.Now()
				a := l.roundTrip(t.Context(), &h, nil, begun, timeout, func(uint64) { hedges = append(hedges, time.Since(begun)) })
				if took := time.Since(begun); !errors.Is(a.err, errLate) || took != timeout || !slices.Equal(hedges, want) {
					t.Errorf("timeout %v: %v after %v, hedged at %v", timeout, a.err, took, hedges)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		callers.Wait()
		l.fail(ErrClosed)
		ends.Wait()
	})
}
