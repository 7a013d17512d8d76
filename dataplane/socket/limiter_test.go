package socket

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestLimiterEvictsIdleConnectionsOnly(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l, start := NewLimiter(3), time.Now()
		var evicted []string
		admit := func(name string) *Slot {
			return l.Wait(nil, UnusedGrace, func() { evicted = append(evicted, name) })
		}
		busy, used, unused := admit("busy"), admit("used"), admit("unused")
		busy.Begin()
		used.Begin()
		used.End(IdleGrace)
		if l.Admit(0, nil) != nil {
			t.Fatal("a connection was evicted within its grace period")
		}
		admit("fourth").Begin()
		admit("fifth").Begin()
		if !slices.Equal(evicted, []string{"unused", "used"}) || time.Since(start) != IdleGrace {
			t.Errorf("evicted %v after %v", evicted, time.Since(start))
		}
		if unused.Begin() {
			t.Error("an evicted connection may run a request")
		}
		if unused.Release(); l.Admit(0, nil) != nil {
			t.Error("admitted although all connections are busy")
		}
		if busy.Release(); l.Admit(0, nil) == nil {
			t.Error("a released slot is not free")
		}
	})
}

func TestLimitsReserveHalfOfTheFiles(t *testing.T) {
	for _, files := range []int{256, 1024, 20_000, 1 << 20} {
		if l := LimitsFor(files, 1<<40); l.Total() > files/2 {
			t.Errorf("%d files: %+v", files, l)
		}
	}
}
