package e2e

// A node finds out from its timers that it was stopped. Those of a simulated machine go on, so these tests need SIGSTOP.

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A node that is stopped for a second finds writes in its sockets that still have time, but that their senders
// have since had done elsewhere. Run now, they would replace newer values. The other nodes get SIGTERM and SIGKILL.
func TestStoppedForASecond(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	nodes := threeNodes(t, "--partitions", "16")
	testenv.Rand(t).Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	load := startCheck(t, nodes, nil, "--keys", "100", "--rate", "1500")
	time.Sleep(testenv.Below(t, 20*time.Millisecond)) // the first requests of a connection are among those under way
	freeze(nodes[0])
	time.Sleep(950*time.Millisecond + testenv.Below(t, 500*time.Millisecond)) // it is given up after 900 ms; requests have 1.7 s
	thaw(nodes[0])
	for i, end := range []func(*process){(*process).stop, (*process).kill} {
		settle(t, nodes...)
		end(nodes[i+1])
		nodes[i+1].restart()
	}
	v := load.verdict()
	if logVerdict(t, v); v.Verdict != "ok" || v.Puts == 0 {
		t.Error(v.Summary())
	}
}

// A stopped node is not told that others have stood in for it. With one replica it must not answer what it had.
func TestStoppedOwnerAnswersNothingOld(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys = 120 // a third each is overwritten, deleted and new
	nodes := threeNodes(t, "--replicas", "1", "--partitions", "16")
	stopped := nodes[2]
	testcluster.ForEach(t, 2*keys/3, func(k int) error { return tryPut(stopped, testcluster.Key(k), "old") })
	freeze(stopped)
	until(t, "all keys are written without their owner", func() error {
		for k := range keys { // a fallback deletes only what it knows
			if err := tryPut(nodes[k%2], testcluster.Key(k), "new"); err != nil {
				return err
			}
			if k < keys/3 {
				if status, body, err := kvRequest(nodes[k%2], http.MethodDelete, testcluster.Key(k), ""); status/100 != 2 {
					return fmt.Errorf("delete: %d %s, error %v", status, body, err)
				}
			}
		}
		return nil
	})
	read := func(p *process, k int) {
		status, body, err := kvRequest(p, http.MethodGet, testcluster.Key(k)+"?timeout=1m", "")
		if deleted := k < keys/3; deleted && status != http.StatusNotFound || !deleted && body != "new" {
			t.Errorf("key %d at %s: %d %q, error %v", k, p.name, status, body, err)
		}
	}
	var early sync.WaitGroup // these wait in its sockets, and are the first thing that it sees
	for k := range keys {
		early.Go(func() { read(stopped, k) })
	}
	for k := range keys {
		read(nodes[k%2], k)
	}
	thaw(stopped)
	defer early.Wait()
	until(t, "the hints are delivered", func() error {
		for k := range keys {
			read(nodes[k%3], k)
		}
		for _, p := range nodes[:2] {
			if slots, err := p.metric("hint_stores"); err != nil || slots > 0 {
				return fmt.Errorf("%s holds hints for %v slots, error %v", p.name, slots, err)
			}
		}
		return nil
	})
}
