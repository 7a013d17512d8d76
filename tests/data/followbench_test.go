package data

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// These benchmarks run three nodes and a client in one process, and take fixed times.
//
//	go test -run xxx -bench 'Subscribers|Watched' -benchtime 1x ./tests/data

func benchBoard(b *testing.B) *client.Client {
	cfg := new(board).config(3)
	cfg.Partitions = 64
	return testcluster.Start(b, 3, cfg).Client(client.Config{})
}

// BenchmarkSubscribers compares the process with 10,000 subscribers of as many keys at rest to itself without them, and
// the time until a change reaches its subscriber to that of the command.
func BenchmarkSubscribers(b *testing.B) {
	const subscribers, changes = 10_000, 50
	on := typed.Client(benchBoard(b))
	set := func(i, value int) {
		_, err := setRecord.Do(b.Context(), on, testcluster.Key(i), record{Value: value})
		noError(b, err)
	}
	for i := range 500 { // elects all leaders
		set(i, 1)
	}
	idleCPU, idleBytes := atRest()

	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	arrived := make(chan time.Time)
	for i := range subscribers {
		running.Go(func() {
			for range getRecord.Follow(ctx, on, testcluster.Key(i), "") {
				select {
				case arrived <- time.Now():
				case <-ctx.Done():
				}
			}
		})
		<-arrived
	}
	cpu, bytes := atRest()
	b.ReportMetric(float64(cpu)/float64(idleCPU), "cpu/idle-cpu")
	b.ReportMetric(float64(bytes-idleBytes)/subscribers, "B/subscriber")
	b.ReportMetric(arrivalRatio(changes, arrived, func(i int) { set(i, 2) }), "arrival/command")
}

// atRest returns the CPU time of some quiet seconds, and the bytes of heap and stacks.
func atRest() (time.Duration, uint64) {
	time.Sleep(2 * time.Second)
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	before := system.CPUTime()
	time.Sleep(5 * time.Second)
	return system.CPUTime() - before, m.HeapAlloc + m.StackInuse
}

// arrivalRatio makes n changes, and divides their median time until they have arrived by that of making one.
func arrivalRatio(n int, arrived <-chan time.Time, change func(i int)) float64 {
	var makes, arrivals []time.Duration
	for i := range n {
		began := time.Now()
		change(i)
		makes = append(makes, time.Since(began))
		arrivals = append(arrivals, (<-arrived).Sub(began))
		time.Sleep(5 * time.Millisecond)
	}
	slices.Sort(makes)
	slices.Sort(arrivals)
	return float64(arrivals[n/2]) / float64(makes[n/2])
}

// BenchmarkWatched compares the time until a put reaches a watcher after 15 s of silence to that of the put, and the
// puts that 64 callers make in a watched bucket to those in another.
func BenchmarkWatched(b *testing.B) {
	c := benchBoard(b)
	put := func(bucket string, i int) {
		if err := c.Put(b.Context(), bucket, fmt.Append(nil, i%10_000), make([]byte, 100), client.WriteOptions{}); err != nil {
			b.Error(err)
		}
	}
	w, err := c.Watch(b.Context(), "watched", nil, "")
	noError(b, err)
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	arrived := make(chan time.Time, 1)
	running.Go(func() {
		for _, err := w.Next(ctx); err == nil; _, err = w.Next(ctx) {
			select {
			case arrived <- time.Now():
			default:
			}
		}
	})
	time.Sleep(15 * time.Second)
	b.ReportMetric(arrivalRatio(1, arrived, func(i int) { put("watched", i) }), "first-arrival/put")
	b.ReportMetric(arrivalRatio(50, arrived, func(i int) { put("watched", i) }), "arrival/put")

	puts := map[string]*atomic.Int64{"watched": {}, "other": {}}
	for range 5 {
		for bucket, count := range puts {
			var callers sync.WaitGroup
			end := time.Now().Add(500 * time.Millisecond)
			for range 64 {
				callers.Go(func() {
					for time.Now().Before(end) {
						put(bucket, int(count.Add(1)))
					}
				})
			}
			callers.Wait()
		}
	}
	b.ReportMetric(float64(puts["other"].Load())/2.5, "other-puts/s")
	b.ReportMetric(float64(puts["watched"].Load())/float64(puts["other"].Load()), "watched/other-puts")
}
