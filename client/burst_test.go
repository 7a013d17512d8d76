package client

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestBurstOutlastsAShortOverload(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		c := f.client()
		f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return wire.Overload, "full" })
		var failed atomic.Int32
		var puts sync.WaitGroup
		for range 2 * overloadCalls {
			puts.Go(func() {
				if c.Put(t.Context(), "b", []byte("a"), nil, WriteOptions{}) != nil {
					failed.Add(1)
				}
			})
		}
		time.Sleep(10 * time.Millisecond)
		f.setRefuse(nil)
		puts.Wait()
		if n := failed.Load(); n > 0 {
			t.Errorf("%d puts have failed", n)
		}
	})
}

func TestLateRefusalIsNotRetriedNearTheDeadline(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		c := f.client()
		f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return wire.Overload, "full" })
		n := f.nodes[0]
		n.set(func() { n.slow = 600 * time.Millisecond })
		err := c.Put(t.Context(), "b", []byte("a"), make([]byte, longBytes), WriteOptions{Timeout: time.Second})
		if !errors.Is(err, ErrOverload) || errors.Is(err, ErrMaybe) {
			t.Errorf("put: %v", err)
		}
	})
}
