package routing

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// All reads that wait share a timer, and each is hedged in its time, again and again.
func TestHedges(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		var h hedges
		var reads []*read
		for range 100 {
			q := &read{n: 2, next: 1, open: 10} // one more could be asked, and is not: so much is under way
			reads = append(reads, q)
			h.add(q)
			time.Sleep(100 * time.Microsecond)
		}
		reads[50].closed = true
		hedged := func(first, last int) {
			t.Helper()
			synctest.Wait()
			for i, q := range reads {
				q.mu.Lock()
				if i != 50 && (q.want < first || q.want > last) {
					t.Errorf("read %d was hedged %d times", i, q.want)
				}
				q.mu.Unlock()
			}
		}
		time.Sleep(hedgeAfter - 10*time.Millisecond - time.Millisecond)
		hedged(0, 0)
		time.Sleep(11*time.Millisecond + hedgeSlack)
		hedged(1, 1)
		time.Sleep(hedgeAfter + hedgeSlack)
		hedged(2, 2)
		for _, q := range reads {
			q.mu.Lock()
			q.closed = true
			q.mu.Unlock()
		}
		time.Sleep(2 * hedgeAfter)
		synctest.Wait()
		if h.mu.Lock(); h.armed || len(h.reads) > 0 {
			t.Error("a timer without reads")
		}
		h.mu.Unlock()
		if reads[50].want != 0 {
			t.Error("a read that was over was hedged")
		}
	})
}
