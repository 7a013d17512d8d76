package repair_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	coldRecords = 10_000    // of 1 kB
	coldIOPS    = 2         // so that a listing takes longer than its stream may be silent
	strayReads  = 256 << 10 // bytes that the process may read for other reasons
)

// withLargeSlots runs a test on two equal replicas of 10 MB, whose files are on a real disk.
func withLargeSlots(t *testing.T, scrubBytes int64, test func(t *testing.T, a, b *hosttest.Node)) {
	testenv.Long(t)
	storagetest.UseRealDisk(t)
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) { c.ScrubBytes, c.BackgroundIOPS = scrubBytes, coldIOPS })
		})
		for _, n := range w.Nodes {
			seedEvery(n, 1, 1)
			flush(n)
			n.AwaitComparable(compareP)
		}
		test(t, w.Node(1), w.Node(2))
	})
}

func seedEvery(n *hosttest.Node, step int, at uint64) {
	var writes []storage.Write
	for i := 0; i < coldRecords; i += step {
		writes = append(writes, old(fmt.Sprintf("k%05d", i), at, strings.Repeat("v", 1000)))
	}
	seed(n, compareP, writes...)
}

func flush(nodes ...*hosttest.Node) {
	for _, n := range nodes {
		if err := n.Host.Load().Env.Disk.Flush(); err != nil {
			n.World.T.Fatal(err)
		}
	}
}

func evict(nodes ...*hosttest.Node) {
	time.Sleep(6 * time.Second) // the nodes unmap their pages
	for _, n := range nodes {
		storagetest.Evict(n.World.T, n.SlotPath(compareP))
	}
}

func TestStatusReadsNoData(t *testing.T) {
	withLargeSlots(t, 1, func(t *testing.T, a, _ *hosttest.Node) {
		seedEvery(a, 100, 2)
		flush(a)
		seedEvery(a, 10, 3)
		evict(a)
		m := a.Host.Load()
		var records int64
		read := storagetest.DiskReads(func() {
			records = m.Load().Records
			m.Vnodes()
			m.Sizes()
			m.Condition()
		})
		if read > strayReads || records != coldRecords {
			t.Errorf("%d bytes were read, and %d records counted", read, records)
		}
	})
}

// The records that unflushed ones replace are read once, and not by both a comparison and a flush.
func TestComparisonSharesItsReadsWithTheFlush(t *testing.T) {
	withLargeSlots(t, 1, func(t *testing.T, a, b *hosttest.Node) {
		seedEvery(a, 20, 2)
		seedEvery(b, 20, 2)
		evict(a, b)
		alone := storagetest.DiskReads(func() { flush(a, b) })
		seedEvery(a, 20, 3)
		seedEvery(b, 20, 3)
		both := storagetest.DiskReads(func() {
			evict(a, b)
			if whole, _ := compareAt(a, compareP); !whole {
				t.Error("the replicas were not found equal")
			}
			evict(a, b)
			flush(a, b)
		})
		if both > alone+1<<20 {
			t.Errorf("flushes read %d bytes, and with a comparison %d", alone, both)
		}
	})
}

func wantBudgetKept(t *testing.T, work func()) {
	t.Helper()
	began := time.Now()
	operations := storagetest.DiskReads(work) / (64 << 10)
	if took := time.Since(began); operations < 100 || float64(operations) > 1.25*coldIOPS*took.Seconds() {
		t.Errorf("%d operations in %v, with a budget of %d a second", operations, took, coldIOPS)
	}
}

func TestScrubKeepsToTheBudget(t *testing.T) {
	withLargeSlots(t, 1<<40, func(t *testing.T, a, b *hosttest.Node) {
		b.Stop()
		evict(a)
		wantBudgetKept(t, func() {
			var both sync.WaitGroup
			for range 2 {
				both.Go(func() { hosttest.ScrubNow(t, a.Host.Load().Env.Disk) })
			}
			both.Wait()
		})
	})
}

// A listing that the budget slows down on either side still ends.
func TestListingKeepsToTheBudget(t *testing.T) {
	withLargeSlots(t, 1, func(t *testing.T, a, b *hosttest.Node) {
		for i, cold := range []*hosttest.Node{a, b} {
			seed(a, compareP, old(fmt.Sprint("z", i), 2, "missed"))
			evict(cold)
			wantBudgetKept(t, func() {
				if whole, moved := compareAt(a, compareP); !whole || moved.Sent != 1 {
					t.Errorf("whole is %t after %+v", whole, moved)
				}
			})
		}
	})
}
