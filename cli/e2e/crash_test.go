package e2e

import (
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// writers put rising versions of keys until they are stopped, and know which
// versions were acknowledged.
type writers struct {
	acked   []atomic.Int64 // by key
	tried   []atomic.Int64
	stop    atomic.Bool
	running sync.WaitGroup
}

func startWriters(nodes []*process, keys int, from int64) *writers {
	w := &writers{acked: make([]atomic.Int64, keys), tried: make([]atomic.Int64, keys)}
	const each = 8
	for i := range each {
		w.running.Go(func() {
			for version := from; !w.stop.Load(); version++ {
				for k := i; k < keys && !w.stop.Load(); k += each {
					w.tried[k].Store(version)
					status, _, err := kvRequest(nodes[k%len(nodes)], http.MethodPut, fmt.Sprint("key", k), strconv.FormatInt(version, 10))
					if err == nil && status/100 == 2 {
						w.acked[k].Store(version)
					}
				}
			}
		})
	}
	return w
}

func (w *writers) end() {
	w.stop.Store(true)
	w.running.Wait()
}

// check reads every key through every node: it must be as new as what was acknowledged.
func (w *writers) check(t *testing.T, nodes []*process) {
	t.Helper()
	count := 0
	for _, p := range nodes {
		for k := range w.acked {
			want := w.acked[k].Load()
			if want == 0 {
				continue
			}
			count++
			got, _ := strconv.ParseInt(get(t, p, fmt.Sprint("key", k)), 10, 64)
			if got < want || got > w.tried[k].Load() {
				t.Fatalf("key %d at %s: version %d, %d was acknowledged", k, p.name, got, want)
			}
		}
	}
	if count == 0 {
		t.Fatal("nothing was acknowledged")
	}
}

// All nodes die at once while they take writes, again and again, and are started
// again on the same ports and on others: every acknowledged write is there.
func TestKillOfAllNodes(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, replicas := range []string{"1", "3"} {
		t.Run("replicas"+replicas, func(t *testing.T) {
			nodes := threeNodes(t, "--replicas", replicas, "--partitions", "16")
			version := int64(1)
			for round, elsewhere := range []bool{false, true} {
				w := startWriters(nodes, 64, version)
				until(t, "some writes are acknowledged", func() error {
					if w.acked[63].Load() < version+1 {
						return fmt.Errorf("version %d of the last key", w.acked[63].Load())
					}
					return nil
				})
				<-time.After(testenv.Below(t, 100*time.Millisecond)) // a random moment, not a wait for something
				killAll(nodes)
				w.end()
				t.Logf("round %d: versions up to %d acknowledged", round, w.acked[0].Load())
				restartAll(nodes, elsewhere)
				settle(t, nodes...)
				w.check(t, nodes)
				version = w.tried[0].Load() + 1
			}
		})
	}
}

func killAll(nodes []*process) {
	var wg sync.WaitGroup
	for _, p := range nodes {
		wg.Go(p.kill)
	}
	wg.Wait()
}

// restartAll starts the nodes at once, where they were or all on new ports. On
// new ports the first one's tells the others where somebody is.
func restartAll(nodes []*process, elsewhere bool) {
	if !elsewhere {
		for _, p := range nodes {
			p.start(p.places()...)
		}
		for _, p := range nodes {
			p.awaitReady()
		}
		return
	}
	nodes[0].start("--addr", freeAddr(nodes[0].t))
	nodes[0].awaitReady()
	for _, p := range nodes[1:] {
		p.start("--addr", freeAddr(p.t), "--join", nodes[0].addr)
	}
	for _, p := range nodes[1:] {
		p.awaitReady()
	}
}
