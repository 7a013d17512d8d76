package entities

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// jobQueue is a map that always has queueLength entries, beside a large one in the same partition.
var jobQueue = struct {
	open, archived typed.Map[int]
	advance, pad   typed.Command[int, struct{}]
	count          typed.Query[struct{}, int]
}{
	open:     typed.Map[int]{Name: "open"},
	archived: typed.Map[int]{Name: "archived"},
	advance:  typed.Command[int, struct{}]{Service: "queue", Name: "advance"},
	pad:      typed.Command[int, struct{}]{Service: "queue", Name: "pad"},
	count:    typed.Query[struct{}, int]{Service: "queue", Name: "count"},
}

const queueLength = 100

func jobQueueService() ringcore.Service {
	name := func(batch, i int) string { return fmt.Sprintf("%03d-%04d", i, batch) } // tombstones lie between the entries
	put := func(tx *ringcore.Tx, m typed.Map[int], batch int) (_ struct{}, err error) {
		for i := 0; i < queueLength && err == nil; i++ {
			err = m.Put(tx, name(batch, i), i)
		}
		return struct{}{}, err
	}
	advance := func(tx *ringcore.Tx, batch int) (struct{}, error) {
		for i := 0; i < queueLength && batch > 0; i++ {
			if err := jobQueue.open.Delete(tx, name(batch-1, i)); err != nil {
				return struct{}{}, err
			}
		}
		return put(tx, jobQueue.open, batch)
	}
	pad := func(tx *ringcore.Tx, batch int) (struct{}, error) { return put(tx, jobQueue.archived, batch) }
	count := func(tx *ringcore.Tx, _ struct{}) (n int, _ error) {
		for range jobQueue.open.Ascend(tx, "", "") {
			n++
		}
		return n, nil
	}
	return typed.Service("queue", jobQueue.advance.By(advance), jobQueue.pad.By(pad), jobQueue.count.By(count))
}

// TestListingBench measures the listing of a map before 30,000 deletions, after them, and a simulated hour later.
func TestListingBench(t *testing.T) {
	testenv.Bench(t, "age")
	cfg := ringcore.Config{Partitions: 8, Services: []ringcore.Service{jobQueueService()}}
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		batches := func(command typed.Command[int, struct{}], from, to int) {
			for batch := from; batch < to; batch++ {
				if _, err := command.Do(t.Context(), on, "key", batch); err != nil {
					t.Fatal(err)
				}
			}
		}
		batches(jobQueue.pad, 0, 700)
		batches(jobQueue.advance, 0, 1)
		time.Sleep(2 * time.Minute) // the records reach their file
		first := listingCost(t, on)
		batches(jobQueue.advance, 1, 301)
		worst := listingCost(t, on)
		time.Sleep(time.Hour)
		last := listingCost(t, on)
		t.Logf("CPU of a listing: %v at first, %v after the deletions, %v an hour later", first, worst, last)
		if last > 2*first {
			t.Error("the goal is twice the first cost")
		}
	})
}

// listingCost is the median CPU time of a listing.
func listingCost(t *testing.T, on typed.Caller) time.Duration {
	used := func() time.Duration {
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
			t.Fatal(err)
		}
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	const trials, listings = 9, 20
	var costs []time.Duration
	for range trials {
		before := used()
		for range listings {
			if n, err := jobQueue.count.Do(t.Context(), on, "key", struct{}{}); n != queueLength || err != nil {
				t.Fatalf("listed %d entries: %v", n, err)
			}
		}
		costs = append(costs, (used()-before)/listings)
	}
	slices.Sort(costs)
	return costs[trials/2]
}
