package system

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// With a sync.Mutex, virtual time would stand still and the test would hang.
func TestLongLockIsHeldOverWaits(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		var l LongLock
		var holders sync.WaitGroup
		began := time.Now()
		for range 10 {
			holders.Go(func() {
				l.Lock()
				defer l.Unlock()
				if l.TryLock() {
					t.Error("TryLock has taken a lock that is held")
				}
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("ten holders of a second each took %v", took)
		}
		if !l.TryLock() {
			t.Error("TryLock has failed on a free lock")
		}
	})
}

func TestLongLockExcludes(t *testing.T) {
	const workers, rounds = 8, 2000
	var l LongLock
	var all sync.WaitGroup
	count := 0
	for range workers {
		all.Go(func() {
			for i := range rounds {
				if i%2 == 0 || !l.TryLock() {
					l.Lock()
				}
				before := count
				runtime.Gosched()
				count = before + 1
				l.Unlock()
			}
		})
	}
	if all.Wait(); count != workers*rounds {
		t.Errorf("%d of %d increments", count, workers*rounds)
	}
}
