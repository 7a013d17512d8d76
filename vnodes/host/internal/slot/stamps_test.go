package slot_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// latestAt is what the node's copy holds under key.
func latestAt(n *hosttest.Node, key string) vnodes.Record {
	n.World.T.Helper()
	v := hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf(key))
	r, _, err := v.Store.Latest([]byte(key))
	if err != nil {
		n.World.T.Fatal(err)
	}
	return r
}

// ofTheTime checks that a stamp is of now.
func ofTheTime(t *testing.T, what string, s vnodes.Stamp) {
	t.Helper()
	if now := clock.Time(time.Now()); s.Time > now || now-s.Time > clock.Span(time.Minute) {
		t.Errorf("%s is stamped %d ms off", what, int64(s.Time>>16)-int64(now>>16))
	}
}

// A node ran with a clock that was an hour ahead, or a century. When its clock is right
// again so are its stamps; only what replaces a record of that time is above it. Its
// copies have other names, since they may be given times again.
func TestRestartAfterAWrongClock(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		for _, wrong := range []time.Duration{time.Hour, 100 * 365 * 24 * time.Hour} {
			var ahead atomic.Int64
			s := &scripted{}
			w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return s })
			n.Stop()
			n.TunedBy(func(c *env.Config) {
				c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
			})
			var actors []uint64
			put := func(value string) {
				t.Helper()
				if got := runScript(n, s, func(tx *vnodes.Tx) ([]byte, error) {
					actors = append(actors, tx.Actor())
					tx.Put([]byte("a"), []byte(value))
					tx.Put([]byte("new/"+value), nil)
					return nil, nil
				}); got.Code != wire.OK {
					t.Fatal(got)
				}
			}
			latest := func(key string) vnodes.Record {
				t.Helper()
				v := hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a"))
				r, _, err := v.Store.Latest([]byte(key))
				if err != nil {
					t.Fatal(err)
				}
				return r
			}
			ahead.Store(int64(wrong))
			n.Start()
			put("wrong")
			was := latest("a").Stamp
			if was.Time < clock.Time(time.Now().Add(wrong-time.Minute)) {
				t.Fatalf("stamped %d ms before that", (clock.Time(time.Now().Add(wrong))-was.Time)>>16)
			}
			n.Crash()
			ahead.Store(0)
			n.Start()
			put("right")
			n.Crash()
			n.Start()
			put("again")
			ofTheTime(t, "a new record", latest("new/right").Stamp)
			ofTheTime(t, "a new record of another life", latest("new/again").Stamp)
			if r := latest("a"); string(r.Value) != "again" || r.Stamp.Time <= was.Time || r.Stamp.Time-was.Time > clock.Span(10*time.Millisecond) {
				t.Errorf("%q, stamped %d ms above what it replaces", r.Value, (r.Stamp.Time-was.Time)>>16)
			}
			if len(actors) != 3 || actors[0] == actors[1] || actors[1] != actors[2] || actors[1] == 0 {
				t.Errorf("the copy is called %d: want another name once", actors)
			}
			w.Settled()
		}
	})
}

// A write that replaces a record from the future is accepted and moves no clock. One from a clock
// that is far ahead is refused.
func TestFutureStampsNeedFlagAhead(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		n := w.Node(1)
		n.MustPut("b", "1") // opens the vnodes
		ahead := vnodes.Record{Stamp: vnodes.Stamp{Time: clock.Time(time.Now().Add(time.Hour)), Node: 2, ID: 7}, Value: []byte("ahead")}
		if got := n.Effect("a", ahead, wire.FlagFresh); got.Code != wire.ClockAhead {
			t.Errorf("a clock ahead: %v", got)
		}
		if got := n.Effect("a", ahead, wire.FlagFresh|wire.FlagAhead); got.Code != wire.OK {
			t.Errorf("a time that counts on: %v", got)
		}
		n.MustPut("b", "2")
		ofTheTime(t, "another record", latestAt(n, "b").Stamp)

		// What another replica holds is above all that this node knows of.
		req := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "c", "put mine")
		req.Above = ahead.Stamp.Time
		if got := n.Ask(req); got.Code != wire.OK || !req.Ahead {
			t.Errorf("%v, ahead %v", got, req.Ahead)
		}
		if got := latestAt(n, "c").Stamp.Time; got <= req.Above || got-req.Above > clock.Span(time.Millisecond)+1 {
			t.Errorf("stamped %d, above %d", got, req.Above)
		}
		req = hosttest.Request(wire.OpCommand, w.Ring(), "kv", "d", "put mine")
		if got := n.Ask(req); got.Code != wire.OK || req.Ahead {
			t.Errorf("%v, ahead %v: it is of the time", got, req.Ahead)
		}
	})
}

// The other replicas refuse this node's clock: what it wrote stays, just newer than what
// it replaced, and hides nothing of what they write. The same write of another
// coordinator takes its place; one that has replaced it meanwhile is left alone.
func TestRefusedWritesAreRestamped(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var ahead atomic.Int64
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) {
				c.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
			})
		})
		n := w.Node(1)
		n.MustPut("a", "before")
		before := latestAt(n, "a").Stamp
		ahead.Store(int64(time.Hour))
		req := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put refused")
		if got := n.Ask(req); got.Code != wire.OK || req.Written == nil {
			t.Fatal(got)
		}
		req.Written.Retract()
		w.Until("it is stamped anew", func() bool { return latestAt(n, "a").Stamp.Time == before.Time+1 })
		if r := latestAt(n, "a"); string(r.Value) != "refused" || r.Stamp.ID != req.Call.ID {
			t.Errorf("%+v", r)
		}
		n.MustGet("a", "refused")
		same := vnodes.Record{Stamp: vnodes.Stamp{Time: clock.Time(time.Now()), Node: 2, ID: req.Call.ID}, Value: []byte("refused")}
		if got := n.Effect("a", same, wire.FlagFresh); got.Code != wire.OK || latestAt(n, "a").Stamp != same.Stamp {
			t.Errorf("%v, and the record is of %v", got, latestAt(n, "a").Stamp)
		}

		req = hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put refused too")
		if got := n.Ask(req); got.Code != wire.OK {
			t.Fatal(got)
		}
		n.MustPut("a", "newer")
		newer := latestAt(n, "a")
		v := hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a"))
		turns := v.Turns()
		req.Written.Retract()
		w.Until("it has looked", func() bool { return v.Turns() > turns })
		if err := v.Idle(t.Context()); err != nil {
			t.Fatal(err)
		}
		if r := latestAt(n, "a"); r.Stamp != newer.Stamp {
			t.Errorf("a newer record was stamped anew: %+v", r)
		}
	})
}

// Retract must not block on the vnode's inbox: its caller may be the log's writer, which a busy
// vnode waits for.
func TestRetractDoesNotWaitForTheVnode(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		w.Node(1).MustPut("a", "here")
		v := hosttest.VnodeOf(w.Node(1).Host.Load(), hosttest.PartitionOf("a"))
		busy, release := make(chan struct{}), make(chan struct{})
		v.Post(func(slot.Turn) { close(busy); <-release })
		<-busy
		for range 2 * slot.InboxSize {
			v.Post(func(slot.Turn) {})
		}
		returned := make(chan struct{})
		go func() {
			v.RetractNothing()
			close(returned)
		}()
		select {
		case <-returned:
		case <-time.After(5 * time.Second):
			t.Error("it waits for the vnode")
		}
		close(release)
		<-returned
	})
}
