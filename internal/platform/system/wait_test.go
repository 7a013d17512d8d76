package system

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for _, want := range []struct {
			sleep, took time.Duration
			goesOn      bool
		}{{2 * time.Second, 2 * time.Second, true}, {-1, 0, true}, {time.Hour, time.Second, false}, {0, 0, false}} {
			began := time.Now()
			if goesOn := Sleep(ctx, want.sleep); goesOn != want.goesOn || time.Since(began) != want.took {
				t.Errorf("Sleep = %v after %v, want %+v", goesOn, time.Since(began), want)
			}
		}
	})
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	b := Backoff{First: 10, Limit: 75}
	for try, want := range map[int]time.Duration{0: 10, 1: 20, 2: 40, 3: 75, 62: 75, 64: 75, math.MaxInt: 75} {
		if got := b.Delay(try); got != want {
			t.Errorf("Delay(%d) = %v, want %v", try, got, want)
		}
	}
}

func TestBackoffSleepsWithJitter(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 3*time.Hour)
		b := Backoff{First: time.Second, Limit: time.Minute}
		seen := map[time.Duration]bool{}
		for try := range 100 {
			began := time.Now()
			b.Sleep(t.Context())
			took, d := time.Since(began), b.Delay(try)
			if seen[took] = true; took < d/2 || took >= d*3/2 {
				t.Errorf("try %d took %v, want about %v", try, took, d)
			}
		}
		if len(seen) < 90 {
			t.Errorf("only %d different delays of 100", len(seen))
		}
	})
}

func TestUntilTickAlignsLoops(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		time.Sleep(300 * time.Millisecond) // the clock of a bubble starts at midnight
		if got := UntilTick(time.Second); got != 700*time.Millisecond {
			t.Errorf("UntilTick = %v, want 700ms", got)
		}
	})
}

func TestWakeKeepsOneWakeUp(t *testing.T) {
	ch := make(chan struct{}, 1)
	Wake(ch)
	Wake(ch)
	if len(ch) != 1 {
		t.Errorf("%d wake-ups pending, want 1", len(ch))
	}
}
