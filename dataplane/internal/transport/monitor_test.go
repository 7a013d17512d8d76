package transport

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// settled is how long it may take until a peer that is gone is known to be.
const settled = time.Second

// handshake is the longest time that a dial and a hello take on a healthy simulated link.
const handshake = time.Millisecond

// A peer of which nothing is heard any more: its process is stopped, or the link is broken
// both ways, or one way. What is under way ends within a second, the peer is down, and
// it is used again as soon as the way is open.
func TestSilentPeer(t *testing.T) {
	for name, broken := range map[string][2]bool{
		"both ways": {true, true}, "requests lost": {true, false}, "answers lost": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *testNet) {
				_, p, live := w.pair(echo)
				if err := <-askOf(p, wire.OpCommand, nil, time.Second); err != nil {
					t.Fatal(err)
				}
				w.breakLinks("a", "b", broken[0], broken[1])
				begun := time.Now()
				if err := <-askOf(p, wire.OpCommand, nil, time.Minute); !hasCode(err, wire.Maybe) {
					t.Fatalf("the request ends with %v", err)
				}
				if took := time.Since(begun); took > settled || live.Up("b") {
					t.Fatalf("after %v: up %v", took, live.Up("b"))
				}
				if err := <-askOf(p, wire.OpCommand, nil, time.Minute); !hasCode(err, wire.Unavailable) {
					t.Fatalf("the next one ends with %v", err)
				}
				time.Sleep(10 * time.Second)
				w.world.Heal()
				begun = time.Now()
				<-live.Changed()
				if took := time.Since(begun); took > redialWait+handshake || !live.Up("b") {
					t.Fatalf("%v after the link was mended: up %v", took, live.Up("b"))
				}
				if err := <-askOf(p, wire.OpCommand, nil, time.Second); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// An idle peer is watched too, so that the first request for a while need not find out.
func TestSilentPeerWithoutRequests(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		_, _, live := w.pair(echo)
		time.Sleep(time.Minute)
		if !live.Up("b") || w.dials.Load() != 1 {
			t.Fatalf("up %v after %d dials", live.Up("b"), w.dials.Load())
		}
		w.breakLinks("a", "b", true, true)
		begun := time.Now()
		<-live.Changed()
		if took := time.Since(begun); took > settled {
			t.Fatalf("down after %v", took)
		}
	})
}

// A peer that stops reading is noticed also if so much is to be written to it at once that a
// question has no room behind it.
func TestSilentPeerWithAFullQueue(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		_, p, _ := w.pair(echo)
		w.breakLinks("a", "b", true, true)
		begun, body := time.Now(), make([]byte, 1<<20)
		var ends []<-chan error
		for range 2*maxPeerQueued>>20 + 10 {
			ends = append(ends, askOf(p, wire.OpEffect, body, time.Minute))
			synctest.Wait()
		}
		codes := map[wire.Code]int{}
		for _, end := range ends {
			codes[(<-end).(*wire.Error).Code]++
		}
		if took := time.Since(begun); took > settled || codes[wire.Overload] == 0 {
			t.Errorf("noticed after %v; the requests ended with %v", took, codes)
		}
	})
}

// A peer that is merely slow stays up: a link of 100 ms, an answer that takes seconds, a
// stall of half a second, a frame that the link needs seconds for.
func TestSlowPeerStaysUp(t *testing.T) {
	for name, x := range map[string]struct {
		delay   time.Duration
		perByte time.Duration
		body    int
		answer  time.Duration // until then the vnode does not answer
		stall   time.Duration
	}{
		"link of 100 ms": {delay: 100 * time.Millisecond},
		"slow vnode":     {answer: 4 * time.Second},
		"stall":          {stall: 500 * time.Millisecond},
		"narrow link":    {perByte: time.Second / (2 << 20), body: 8 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *testNet) {
				w.serve(ServerConfig{Requests: handlerFunc(func(r *Request) {
					time.AfterFunc(x.answer, func() { r.Reply(wire.OK, 7, nil) })
				})})
				w.delay("a", "b", x.delay)
				p := w.peers(PeersConfig{Members: onlyB, Connect: w.tap(func(piece []byte) { time.Sleep(time.Duration(len(piece)) * x.perByte) })})
				waitUp(t, p.liveness, "b", true)
				down := p.liveness.Changed()
				for range 3 {
					if x.stall > 0 {
						w.machine("b").Pause()
						time.AfterFunc(x.stall, w.machine("b").Resume)
					}
					if err := <-askOf(p, wire.OpEffect, make([]byte, x.body), time.Minute); err != nil {
						t.Fatal(err)
					}
				}
				select {
				case <-down:
					t.Error("it was taken for down")
				default:
				}
			})
		})
	}
}

// What a node asks of peers of which nobody wants anything does not grow with their number,
// and one that hangs is noticed all the same.
func TestIdlePeersAreAskedInRotation(t *testing.T) {
	for peers, noticed := range map[int]time.Duration{4: time.Second, 60: 8 * time.Second} {
		t.Run(fmt.Sprint(peers), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *testNet) {
				var ids []ring.NodeID
				for i := range peers {
					ids = append(ids, ring.NodeID(fmt.Sprintf("b%02d", i)))
					w.serve(ServerConfig{Identity: identity(ids[i]), Requests: echo, Clocks: NewClocks(nil)})
				}
				var said atomic.Int64
				live := w.peers(PeersConfig{
					Clocks: NewClocks(nil), Members: func() []ring.NodeID { return ids }, Connect: w.tap(func([]byte) { said.Add(1) }),
				}).liveness
				for _, id := range ids {
					waitUp(t, live, id, true)
				}
				time.Sleep(5*time.Second + tickEvery/2) // between two ticks: one that falls on an end of the span may be counted or not
				before := said.Load()
				const span = 10 * time.Second
				time.Sleep(span)
				perSecond := float64(said.Load()-before) / span.Seconds()
				if most := float64(idlePings)/tickEvery.Seconds() + clocksAsked/clockEvery.Seconds(); perSecond > most || perSecond < 4 {
					t.Errorf("%.0f questions a second to %d peers, at most %.0f are right", perSecond, peers, most)
				}
				begun := time.Now()
				w.breakLinks("a", "b03", true, true)
				waitUp(t, live, "b03", false)
				if took := time.Since(begun); took > noticed {
					t.Errorf("a peer of %d that hangs is noticed after %v", peers, took)
				}
			})
		})
	}
}
