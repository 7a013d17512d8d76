package system

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestGroupWaitsForWhatItAdmitted(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		var g Group
		began := time.Now()
		var late bool
		if !g.Go(func() { time.Sleep(time.Second); late = g.Go(func() {}) }) || !g.Enter() {
			t.Fatal("an open group refused")
		}
		time.AfterFunc(2*time.Second, g.Leave)
		g.Close()
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("Close returned after %v, want 2s", took)
		}
		if late || g.Enter() {
			t.Error("a closed group admitted a goroutine")
		}
		g.Close()
	})
}

func TestGroupRunsNothingAfterClose(t *testing.T) {
	for range 200 {
		var g Group
		var ran atomic.Int32
		admitted := make(chan int32)
		go func() {
			var n int32
			for n < 100 && g.Go(func() { ran.Add(1) }) {
				n++
			}
			admitted <- n
		}()
		g.Close()
		if done, n := ran.Load(), <-admitted; done != n {
			t.Fatalf("%d goroutines had run when Close returned, %d were admitted", done, n)
		}
	}
}
