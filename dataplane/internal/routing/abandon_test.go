package routing

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// fakeOrigin is a sender whose request arrives now.
type fakeOrigin struct {
	transit time.Duration // if not 0, a stall has caused it
	gone    atomic.Bool
}

func (o *fakeOrigin) Arrival() (time.Time, time.Duration, bool) {
	return time.Now(), o.transit, o.transit > 0
}
func (o *fakeOrigin) Gone(time.Time) bool  { return o.gone.Load() }
func (*fakeOrigin) Connection() any        { return nil }
func (*fakeOrigin) Recycle(time.Time)      {}
func (*fakeOrigin) Budget() *memory.Budget { return nil }

// A blind command that has waited for the node to go on is not run: its sender may have
// had it run elsewhere, and a newer write may be in its place. Any other is run, as its
// sender asks nobody else.
func TestDelayedBlindCommandIsNotRun(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 1, abc("a"), "a")
		ask := func(op wire.Op, body string, transit time.Duration) wire.Code {
			code := make(chan wire.Code, 1)
			call := wire.Call{Bucket: "b", Key: []byte("k"), Body: []byte(body)}
			c.nodes["a"].router.Serve(Inbound{
				Header: wire.Header{Op: op, Service: wire.ServiceID(testService), Epoch: 10}, Body: wire.AppendCall(nil, &call), Origin: &fakeOrigin{transit: transit},
				To: wire.ReplyFunc(func(c wire.Code, _ uint64, _ []byte) { code <- c }),
			})
			return <-code
		}
		if got := ask(wire.OpCommand, "put new", 0); got != wire.OK {
			t.Fatalf("a command: %v", got)
		}
		if got := ask(wire.OpCommand, "put old", time.Second); got != wire.Deadline {
			t.Errorf("a command that has waited: %v", got)
		}
		if v, err := c.query("a"); err != nil || v != "new" {
			t.Errorf("read %q, %v", v, err)
		}
		if got := ask(wire.OpCommand, "add", time.Second); got != wire.OK {
			t.Errorf("a command that reads: %v", got)
		}
	})
}

// A blind command whose caller is gone is not tried again, neither here nor by another
// node: he has asked elsewhere, and others may have written since. The same when this
// node stops.
func TestAbandonedCommandIsNotRetried(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		a := c.nodes["a"]
		var tried atomic.Pointer[func()]
		c.meddle = func(_, _ ring.NodeID, h wire.Header, _ []byte) (wire.Frame, error, bool) {
			if h.Op != wire.OpEffect {
				return wire.Frame{}, nil, false
			}
			(*tried.Load())()
			return reply(wire.Superseded, 10, wire.Stamp{Time: 5}.Append(nil)), nil, true
		}
		ask := func(origin Origin, then func()) wire.Code {
			synctest.Wait() // what the one before has sent is answered
			tried.Store(&then)
			code := make(chan wire.Code, 1)
			call := wire.Call{Bucket: "b", Key: []byte("k"), Body: []byte("put late")}
			a.router.Serve(Inbound{
				Header: wire.Header{Op: wire.OpCommand, Service: wire.ServiceID(testService), Epoch: 10}, Body: wire.AppendCall(nil, &call), Origin: origin,
				To: wire.ReplyFunc(func(c wire.Code, _ uint64, _ []byte) { code <- c }),
			})
			return <-code
		}
		caller := &fakeOrigin{}
		if got := ask(caller, func() { caller.gone.Store(true) }); got != wire.Maybe || a.local.runs != 1 {
			t.Errorf("it ran %d times, and ended with %v", a.local.runs, got)
		}
		a.local.runs = 0
		if got := ask(nil, a.router.LastCalls); got != wire.Maybe || a.local.runs != 1 {
			t.Errorf("while the node stops it ran %d times, and ended with %v", a.local.runs, got)
		}
		if got := ask(nil, func() {}); got != wire.ShuttingDown || a.local.runs != 1 {
			t.Errorf("a new one: %v", got)
		}
	})
}

// The sender of a stalled exact command retries it elsewhere. The leader may have forgotten that by now,
// and must learn how old the command is.
func TestStalledExactCommandIsARetry(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		c.info.Exact = func(string) bool { return true }
		a, seen := c.nodes["a"], make(chan *wire.Request, 1)
		a.local.gate = func(r *wire.Request) wire.Code { seen <- r; return wire.Refused }
		for _, x := range []struct{ age, transit time.Duration }{{0, 0}, {0, time.Minute}, {time.Second, time.Minute}} {
			a.router.Serve(Inbound{
				Header: wire.Header{Op: wire.OpCommand, Service: wire.ServiceID(testService), Epoch: 10},
				Body:   wire.AppendCall(nil, &wire.Call{Bucket: "b", Key: []byte("k"), ID: 1, Age: x.age, Body: []byte("add")}),
				Origin: &fakeOrigin{transit: x.transit},
				To:     wire.ReplyFunc(func(wire.Code, uint64, []byte) {}),
			})
			if r, want := <-seen, x.age+x.transit; r.Call.Age != want || time.Since(r.FirstSent) != want {
				t.Errorf("%+v: age %v, first sent %v ago", x, r.Call.Age, time.Since(r.FirstSent))
			}
			synctest.Wait()
		}
	})
}

// The sender knew of a log, so it has retried the stalled command. The partition has lost its log since.
func TestStalledCommandDoesNotRunAfterAChangeOfMode(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		before := abc("a")
		c := newFakeCluster(t, 1, before.Fence(false), "a")
		c.info.Exact = func(string) bool { return false }
		code := make(chan wire.Code, 1)
		c.nodes["a"].router.Serve(Inbound{
			Header: wire.Header{Op: wire.OpCommand, Service: wire.ServiceID(testService), Epoch: 9, Gen: uint64(before.Gen(0))},
			Body:   wire.AppendCall(nil, &wire.Call{Bucket: "b", Key: []byte("k"), ID: 1, Body: []byte("add")}),
			Origin: &fakeOrigin{transit: time.Second},
			To:     wire.ReplyFunc(func(c wire.Code, _ uint64, _ []byte) { code <- c }),
		})
		if got := <-code; got != wire.Maybe || c.nodes["a"].local.runs != 0 {
			t.Errorf("it ran %d times, and ended with %v", c.nodes["a"].local.runs, got)
		}
	})
}
