package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A node whose system answers for it, and it does not, is known to be away; one behind a
// link that is broken is not. Whoever is away is heard of as soon as it is back.
func TestAbsent(t *testing.T) {
	const soonBack = 10 * time.Millisecond
	for name, x := range map[string]struct {
		gone func(*testNet, *testNode) (undo func())
		away bool
		back time.Duration // until it is known, at most
	}{
		"it is stopped": {func(w *testNet, _ *testNode) func() { w.machine("b").Pause(); return w.world.Heal }, true, soonBack},
		"it is not there": {func(w *testNet, n *testNode) func() { // a real one says itself that it is back
			n.stop()
			return func() { w.serve(ServerConfig{Requests: echo}) }
		}, true, redialWait},
		"it is disconnected": {func(w *testNet, _ *testNode) func() { w.breakLinks("a", "b", true, true); return w.world.Heal }, false, redialWait},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *testNet) {
				n, p, live := w.pair(echo)
				away := func() bool { return p.Absent("b") >= time.Second }
				undo := x.gone(w, n)
				waitUp(t, live, "b", false)
				if away() {
					t.Error("it is away at once")
				}
				for range 200 {
					time.Sleep(time.Second / 20)
					if away() && !x.away {
						t.Fatal("it is away")
					}
				}
				if away() != x.away {
					t.Errorf("after ten seconds: away %v", away())
				}
				undo()
				begun := time.Now()
				waitUp(t, live, "b", true)
				if took := time.Since(begun); took > x.back+handshake || away() {
					t.Errorf("up after %v, away %v", took, away())
				}
			})
		})
	}
}

// A node that goes on after it was stopped is heard of while a dial to it is still under
// way, which lies behind others there and comes to nothing: the node stays up, and who sends
// it something is not kept waiting for that dial.
func TestOldDialDoesNotMarkNodeDown(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		_, p, live := w.pair(echo)
		w.machine("b").Pause()
		waitUp(t, live, "b", false)
		time.Sleep(10 * time.Second)
		before := w.dials.Load()
		time.Sleep(10 * time.Second)
		if n := w.dials.Load() - before; n > 15 {
			t.Errorf("%d dials in 10 s wait for a node that is stopped", n)
		}
		time.Sleep(defaultDialTimeout/2 + tickEvery/2) // in the midst of one that was taken, and not as another ends
		// New connections reach it on another machine; those that are there stay without an answer.
		w.mu.Lock()
		delete(w.machines, "b")
		delete(w.addrs, "b")
		w.mu.Unlock()
		w.serve(ServerConfig{Requests: echo})
		live.Worked("b")
		begun := time.Now()
		if err := <-askOf(p, wire.OpCommand, nil, time.Minute); err != nil || time.Since(begun) > 10*time.Millisecond {
			t.Errorf("a request ends with %v after %v", err, time.Since(begun))
		}
		for range 40 {
			time.Sleep(defaultDialTimeout / 20)
			if !live.Up("b") {
				t.Fatalf("it is down %v later", time.Since(begun))
			}
		}
	})
}

// A node that has been away connects to the others when it starts: they know at once that it
// is back, and do not wait for their next probe.
func TestNodeThatConnectsIsUp(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		n, p, live := w.pair(echo)
		for range 5 {
			n.stop()
			waitUp(t, live, "b", false)
			time.Sleep(10*redialWait + redialWait/5) // between two probes
			n = w.serve(ServerConfig{Requests: echo})
			begun := time.Now()
			p.Saw("b")
			waitUp(t, live, "b", true)
			if took := time.Since(begun); took > handshake {
				t.Fatalf("up %v after it has connected", took)
			}
			dials := w.dials.Load()
			p.Saw("b")
			synctest.Wait()
			if w.dials.Load() != dials {
				t.Error("it is dialled although it is up")
			}
		}
	})
}
