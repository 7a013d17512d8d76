package exact_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// trio is three hosts that replicate the partition of the key "a". Its faults concern one of them.
type trio struct {
	*hosttest.World
	order                    atomic.Pointer[leaders.Order]
	replicas                 []*hosttest.Node // the preferred leader is the first
	avoided, draining, apart atomic.Pointer[hosttest.Node]
}

// link is the Sender of one host.
type link struct {
	*trio
	from *hosttest.Node
}

func (l link) up(to ring.NodeID) bool {
	apart := l.apart.Load()
	return apart == nil || apart != l.from && apart.ID != to
}

func (l link) Send(to ring.NodeID, h wire.Header, body []byte, deadline time.Time, done func(wire.Frame, error)) {
	m := l.from.World.Nodes[to].Host.Load()
	if m == nil || !l.up(to) {
		done(wire.Frame{}, errors.New("down"))
		return
	}
	m.Dispatch(&wire.Request{
		Op: h.Op, Service: h.Service, Partition: h.Partition, Gen: h.Gen, Effect: bytes.Clone(body), Deadline: deadline,
		Replier: wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) {
			done(wire.Frame{Header: wire.Header{Code: code}, Body: body}, nil)
		}),
	})
}

func newTrio(t *testing.T) *trio {
	x := new(trio)
	x.World = hosttest.NewWorld(t, 3, 3, func(n *hosttest.Node) {
		n.Services = []vnodes.Service{{Name: "kv", New: func(ring.Partition) vnodes.Vnode { return new(ledTally) }}}
		n.TunedBy(func(c *env.Config) {
			c.Sender, c.Up = link{x, n}, link{x, n}.up
			c.LeaderOrder = x.order.Load
			c.Draining = func() bool { return x.draining.Load() == n }
			c.Avoided = func(id ring.NodeID) bool {
				avoided := x.avoided.Load()
				return avoided != nil && avoided.ID == id
			}
		})
	})
	for _, r := range x.Ring().Assignments[hosttest.PartitionOf("a")].Replicas {
		x.replicas = append(x.replicas, x.Nodes[r.Node])
	}
	time.Sleep(5 * time.Second)
	x.write("first")
	x.wantSleep()
	return x
}

func (x *trio) write(key string) {
	x.T.Helper()
	r := hosttest.Request(wire.OpCommand, x.Ring(), "kv", "a", key)
	r.Exact = true
	if got := x.replicas[0].Ask(r); got.Code != wire.OK {
		x.T.Fatal(got)
	}
}

func (x *trio) vnode(replica int) *slot.Vnode {
	return hosttest.VnodeOf(x.replicas[replica].Host.Load(), hosttest.PartitionOf("a"))
}

func (x *trio) wantSleep() {
	x.T.Helper()
	ticks := func() (sum int64) {
		for _, n := range x.replicas {
			sum += exact.Ticks(n.Host.Load().Slots)
		}
		return sum
	}
	time.Sleep(40 * time.Second)
	before := ticks()
	time.Sleep(20 * time.Second)
	if n := ticks() - before; n != 0 {
		x.T.Fatalf("%d ticks without work", n)
	}
}

func TestSleepingLeaderGivesWayWithoutARequest(t *testing.T) {
	testenv.Long(t)
	for name, begin := range map[string]func(*trio) (end func()){
		"avoided": func(x *trio) func() {
			x.avoided.Store(x.replicas[0])
			return func() { x.avoided.Store(nil) }
		},
		"draining": func(x *trio) func() {
			x.draining.Store(x.replicas[0])
			return func() { x.draining.Store(nil) }
		},
		"outside the leader zones": func(x *trio) func() {
			zones := leaders.Setting{Committed: leaders.Choice{Epoch: 1, Zones: []string{"near"}}}
			last := leaders.Member{ID: x.replicas[2].ID, Zone: "near", Caps: []string{"leader-zones=1", "note:" + zones.Notes()[0]}}
			x.order.Store(leaders.NewOrder(x.Ring(), []leaders.Member{last}))
			x.wantSleep()
			return func() { x.order.Store(nil) }
		},
		"stuck": func(x *trio) func() {
			free := make(chan struct{})
			for range 2 {
				x.vnode(0).Post(func(slot.Turn) { <-free })
			}
			return func() { close(free) }
		},
	} {
		hosttest.Subtest(t, name, func(t *testing.T) {
			x := newTrio(t)
			end := begin(x)
			time.Sleep(2 * time.Second)
			if exact.StatusOf(x.vnode(0)).Leads {
				t.Error("the first replica still leads")
			}
			time.Sleep(40 * time.Second)
			end()
			x.wantSleep()
			if !exact.StatusOf(x.vnode(0)).Leads {
				t.Error("the first replica does not lead again")
			}
		})
	}
}

func TestSleepingGroupNoticesBrokenAndMendedLinks(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		x := newTrio(t)
		x.apart.Store(x.replicas[2])
		x.write("missed")
		time.Sleep(time.Minute)
		x.apart.Store(nil)
		x.wantSleep()
		if leader, follower := exact.StatusOf(x.vnode(0)), exact.StatusOf(x.vnode(2)); follower.Applied != leader.Last {
			t.Errorf("the follower has applied %d of %d entries", follower.Applied, leader.Last)
		}
		x.apart.Store(x.replicas[0])
		time.Sleep(time.Second / 2)
		if exact.StatusOf(x.vnode(0)).Leads {
			t.Error("a replica leads without a majority")
		}
	})
}
