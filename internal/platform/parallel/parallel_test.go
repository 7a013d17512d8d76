package parallel

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestFor(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		var sum atomic.Int64
		began, failure := time.Now(), errors.New("iteration 9 fails")
		iteration := func(_ context.Context, i int) error {
			time.Sleep(time.Second)
			if sum.Add(int64(i)); i == 9 {
				return failure
			}
			return nil
		}
		if err := For(t.Context(), 9, 3, iteration); err != nil || sum.Load() != 36 || time.Since(began) != 3*time.Second {
			t.Errorf("%v, sum %d, after %s", err, sum.Load(), time.Since(began))
		}
		if err := For(t.Context(), 1000, 3, iteration); !errors.Is(err, failure) || time.Since(began) > 10*time.Second {
			t.Errorf("%v, after %s", err, time.Since(began))
		}
		ctx, cancel := context.WithCancel(t.Context())
		if cancel(); For(ctx, 5, 3, iteration) == nil {
			t.Error("skipped iterations are a success")
		}
	})
}
