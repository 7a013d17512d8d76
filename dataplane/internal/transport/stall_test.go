package transport

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

func TestTransit(t *testing.T) {
	begun := time.Now()
	var tr transit
	check := func(name string, at time.Duration, sent uint32, want time.Duration) {
		t.Helper()
		if got := tr.age(begun.Add(at), sent); got != want {
			t.Errorf("%s: age %v, want %v", name, got, want)
		}
	}
	ms := time.Millisecond
	start := uint32(1<<32 - 500)
	check("the first is the measure", 0, start, 0)
	check("not told", time.Minute, 0, 0)
	check("as fast", 100*ms, start+100, 0)
	check("faster", 150*ms, start+200, 0)
	check("stopped for a second", 1150*ms, start+200, 999*ms)
	check("and what came behind it", 1150*ms, start+1200, 0)
	check("clocks that drift apart by a thousandth", 1150*ms+1000*time.Second, start+1200+999_000, 0)
	check("more than that", 1150*ms+1001*time.Second, start+1200+999_900, 99*ms)
}

// What lay in a buffer for longer than its caller waits is not run when the buffer is
// read at last: the caller has written elsewhere since.
func TestDelayedRequestIsNotRun(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		h, here, clock := heldServer(t)
		send := func(id uint64, sent uint32, timeout time.Duration) {
			t.Helper()
			f := wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand, ID: id, Sent: sent}
			f.SetTimeout(timeout)
			if _, err := here.Write(wire.AppendFrame(nil, &f, nil)); err != nil {
				t.Fatal(err)
			}
		}
		send(1, clock(), time.Second)
		r := <-h.held
		if left := time.Until(r.Deadline); left != time.Second {
			t.Fatalf("%v left", left)
		}
		sent := clock()
		time.Sleep(400 * time.Millisecond)
		send(2, sent, time.Second)
		r = <-h.held
		if left := time.Until(r.Deadline); left > 610*time.Millisecond {
			t.Fatalf("%v left of a second after 400 ms", left)
		}
		send(3, sent, 300*time.Millisecond)
		if f, err := wire.ReadFrame(here, wire.MaxBody); err != nil || f.ID != 3 || f.Code != wire.Deadline {
			t.Fatalf("answer %+v, %v", f, err)
		}
		time.Sleep(10 * time.Second)
		send(4, sent, time.Second)
		if f, err := wire.ReadFrame(here, wire.MaxBody); err == nil {
			t.Fatalf("the connection goes on: %+v", f)
		}
		if len(h.held) > 0 {
			t.Fatal("a write of ten seconds ago was handed to the vnode")
		}
	})
}

// heldServer is a Server whose requests a holder gets, a client's connection to it, of
// which the hello has been said, and the clock that the client's requests are sent by.
func heldServer(t *testing.T) (h *holder, here net.Conn, clock func() uint32) {
	t.Helper()
	h = newHolder()
	s := NewServer(ServerConfig{Identity: identity("b"), Requests: h})
	t.Cleanup(func() { _ = s.Close() })
	here, there := net.Pipe()
	t.Cleanup(func() { _ = here.Close() })
	s.ServeConn(there)
	begun := time.Now()
	clock = func() uint32 { return wire.SentAt(time.Since(begun) + time.Hour) }
	say := wire.Hello{Versions: [2]int{1, 1}, Sent: clock()}
	if _, err := exchangeHello(t.Context(), here, wire.ConnClient, say); err != nil {
		t.Fatal(err)
	}
	return h, here, clock
}

func TestSilence(t *testing.T) {
	begun := time.Now()
	var l silence
	if l.note(begun.Add(-time.Hour)); l.since(begun.Add(-2*time.Hour), begun) {
		t.Error("one who does not tell when he sends is taken for gone")
	}
	l.begin(begun)
	check := func(name string, at, age time.Duration, want bool) {
		t.Helper()
		l.note(begun.Add(at))
		if got := l.overlaps(begun.Add(at), age); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
	ms := time.Millisecond
	check("the first", 0, 0, false)
	check("a slow one among others", 400*ms, 300*ms, false)
	check("the first behind a silence, as fast as ever", 1400*ms, 0, false)
	check("sent in the silence", 1400*ms, 100*ms, true)
	check("taken up later, but sent in the silence", 1600*ms, 300*ms, true)
	check("sent afterwards", 1600*ms, 100*ms, false)
	for at, want := range map[time.Duration]bool{1399 * ms: true, 1400 * ms: false, 1500 * ms: false} {
		if got := l.since(begun.Add(at), begun.Add(1600*ms)); got != want {
			t.Errorf("one that came at %v: %v", at, got)
		}
	}
}

// A node is stopped for a second. What was sent meanwhile is marked when it goes on:
// also what was sent last, and had time for much longer.
func TestRequestsSentDuringASilenceAreDelayed(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		h, here, clock := heldServer(t)
		arrives := func(id uint64, sent uint32) bool {
			t.Helper()
			f := wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand, ID: id, Sent: sent}
			f.SetTimeout(5 * time.Second)
			if _, err := here.Write(wire.AppendFrame(nil, &f, nil)); err != nil {
				t.Fatal(err)
			}
			return (<-h.held).delayed
		}
		if arrives(1, clock()) {
			t.Error("one that comes at once is marked")
		}
		time.Sleep(900 * time.Millisecond)
		last := clock()
		time.Sleep(100 * time.Millisecond)
		if !arrives(2, last) {
			t.Error("one that was sent 100 ms before the node went on is not marked")
		}
		if arrives(3, clock()) {
			t.Error("one that was sent afterwards is marked")
		}
	})
}

// A long request is on its way for over a second, on a connection that has been idle for as
// long. The link works all the time.
func TestLongRequestIsNoSilence(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		h, here, clock := heldServer(t)
		time.Sleep(2 * time.Second)
		f := wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand, ID: 1, Sent: clock()}
		f.SetTimeout(5 * time.Second)
		for piece := range slices.Chunk(wire.AppendFrame(nil, &f, make([]byte, 1<<20)), 64<<10) {
			if _, err := here.Write(piece); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if r := <-h.held; r.delayed || (Origin{r}).Gone(time.Now().Add(-time.Second)) {
			t.Errorf("waited: %v, its caller is gone: %v", r.delayed, (Origin{r}).Gone(time.Now().Add(-time.Second)))
		}
	})
}

// Callers wait for a vnode that answers one after the other, and send nothing else: they are
// not taken for gone, however long the way is.
func TestWaitingCallerIsNotGone(t *testing.T) {
	for _, trip := range []time.Duration{0, 400 * time.Millisecond} {
		simulate(t, func(t *testing.T, w *testNet) {
			h := newHolder()
			var greeted atomic.Pointer[time.Time]
			w.serve(ServerConfig{Requests: h, Member: func(ring.NodeID) bool { greeted.CompareAndSwap(nil, new(time.Now())); return true }})
			w.delay("a", "b", trip/2)
			p := w.peers(PeersConfig{Members: onlyB})
			var answers sync.WaitGroup
			for range 20 {
				answers.Add(1)
				p.Send("b", wire.Header{Op: wire.OpCommand}, nil, time.Now().Add(time.Minute), func(wire.Frame, error) { answers.Done() })
			}
			began := time.Now()
			for i := range 20 {
				r := <-h.held
				time.Sleep(100 * time.Millisecond)
				if (Origin{r}).Gone(greeted.Load().Add(trip / 2)) {
					t.Errorf("a trip of %v: caller %d is gone after %v", trip, i, time.Since(began))
				}
				r.Reply(wire.OK, 0, nil)
			}
			answers.Wait()
		})
	}
}

// The link is broken when a connection has just been made: what was sent on it first is marked.
func TestFirstRequestCanBeDelayed(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		h, here, clock := heldServer(t)
		f := wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand, ID: 1, Sent: clock()}
		f.SetTimeout(5 * time.Second)
		time.Sleep(900 * time.Millisecond)
		if _, err := here.Write(wire.AppendFrame(nil, &f, nil)); err != nil {
			t.Fatal(err)
		}
		if !(<-h.held).delayed {
			t.Error("it is not marked")
		}
	})
}

// A sender is gone once its connection has closed, or that or the process has stalled since its request.
func TestSenderIsGone(t *testing.T) {
	for name, stall := range map[string]func(*testing.T, *conn, net.Conn){
		"closed": func(t *testing.T, _ *conn, client net.Conn) { wantOK(t, client.Close()) },
		"silent": func(*testing.T, *conn, net.Conn) { time.Sleep(longSilence + time.Millisecond) },
		"paused": func(_ *testing.T, c *conn, _ net.Conn) { c.server.pauses.last.Add(-int64(longSilence)) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				h, client, clock := heldServer(t)
				time.Sleep(10 * time.Second) // the process runs all the time
				_, err := client.Write(wire.AppendFrame(nil, &wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand, Sent: clock()}, nil))
				wantOK(t, err)
				r := Origin{<-h.held}
				if time.Sleep(time.Millisecond); r.Gone(r.arrived) {
					t.Fatal("gone at once")
				}
				stall(t, r.conn, client)
				if synctest.Wait(); !r.Gone(r.arrived) {
					t.Error("not gone")
				}
			})
		})
	}
}

// A pause concerns exactly those who began before it ended, whoever runs first after it.
func TestPauses(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		r, began := Origin{&Request{conn: &conn{ctx: t.Context(), server: &Server{}}}}, time.Now()
		r.conn.server.pauses.begin(began)
		for range 100 {
			if time.Sleep(tickEvery); r.Gone(began) {
				t.Fatal("there was no pause")
			}
		}
		time.Sleep(longSilence)
		later := time.Now()
		if !r.Gone(began) {
			t.Error("a pause is not noticed")
		}
		time.Sleep(tickEvery)
		if r.Gone(time.Now()) || !r.Gone(began) || r.Gone(later) {
			t.Error("a pause does not concern just those who began before it was over")
		}
	})
}
