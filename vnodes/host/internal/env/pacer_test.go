package env

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// Bulk work rests as long as it has worked, if requests have come, and until
// slots that change hands have done so.
func TestBulkRests(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		b := newPacer(nil, 0)
		slice := func(work time.Duration, during func()) (rested time.Duration) {
			began, ok := b.Begin(t.Context())
			if !ok {
				t.Fatal("no slice")
			}
			time.Sleep(work) // of the bubble
			during()
			worked := time.Now()
			b.End(t.Context(), worked.Sub(began))
			return time.Since(worked)
		}
		if got := slice(5*time.Millisecond, func() {}); got != 0 {
			t.Errorf("rested for %s though nobody asked", got)
		}
		if got := slice(5*time.Millisecond, b.Note); got != 5*time.Millisecond {
			t.Errorf("rested for %s beside a request", got)
		}
		if got := slice(5*time.Millisecond, func() {}); got != 0 {
			t.Errorf("rested for %s for a request of before", got)
		}
		if got := slice(time.Second, b.Note); got != bulkRest {
			t.Errorf("rested for %s after a preempted slice", got)
		}
		unseal := b.Seal(time.Second)
		time.AfterFunc(45*time.Millisecond, unseal)
		if got := slice(5*time.Millisecond, b.Note); got < 40*time.Millisecond || got > 42*time.Millisecond {
			t.Errorf("rested for %s beside a seal of 40 ms", got)
		}
		b.Seal(time.Hour)
		if got := slice(5*time.Millisecond, b.Note); got != 5*time.Millisecond+bulkSeal {
			t.Errorf("rested for %s beside an endless seal", got)
		}
	})
}
