package system

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// With all processors busy, a goroutine whose input has arrived runs within a few calls of yield. With
// runtime.Gosched it takes thousands.
func TestYieldPollsTheNetwork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var received atomic.Int64
	var reader sync.WaitGroup
	reader.Go(func() {
		defer r.Close()
		for b := []byte{0}; ; received.Add(1) {
			if _, err := r.Read(b); err != nil {
				return
			}
		}
	})
	defer reader.Wait()
	defer w.Close()
	for sent := range int64(20) {
		if _, err := w.WriteString("x"); err != nil {
			t.Fatal(err)
		}
		for yields := 0; received.Load() <= sent; yields++ {
			if yields == 100 {
				t.Fatalf("byte %d is not read after %d calls", sent, yields)
			}
			yield()
		}
	}
}

// Goroutines that never block make each yield take 10 ms, so there must be few.
func TestYielderIsNotStarved(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var stop atomic.Bool
	var busy sync.WaitGroup
	busy.Go(func() {
		for !stop.Load() {
			runtime.Gosched()
		}
	})
	defer busy.Wait()
	defer stop.Store(true)
	var y Yielder
	yields := 0
	for range 400 {
		before := y.bytes
		if y.After(yieldBytes); y.bytes <= before {
			yields++
		}
	}
	if yields > 200 {
		t.Errorf("%d yields in 400 steps", yields)
	}
}
