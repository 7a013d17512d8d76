package system

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// With all processors busy, a goroutine whose input has arrived runs within a few calls of Yield. With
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
			Yield()
		}
	}
}
