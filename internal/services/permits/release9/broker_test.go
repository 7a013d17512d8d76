package release9

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

var (
	testName  = permits.Name{Service: "jobs", Task: "call"}
	testNodes = []ring.NodeID{"a", "b", "c"}
)

// network is three brokers, of which one may be cut off.
type network struct {
	t        *testing.T
	brokers  sync.Map
	isolated atomic.Value
	deaf     atomic.Value // it seems up, and takes no calls
	mute     atomic.Value // it takes calls, and makes none
	old      atomic.Value // its replies name no process, as in release 8
	calls    atomic.Int64
}

// onEachNode runs a story three times, so that its first node is the keeper once.
func onEachNode(t *testing.T, story func(t *testing.T, n *network, node, other ring.NodeID)) {
	for i, node := range testNodes {
		bubble.Run(t, func(t *testing.T) {
			n := &network{t: t}
			for _, id := range testNodes {
				n.restart(id)
			}
			story(t, n, node, testNodes[(i+1)%len(testNodes)])
		})
	}
}

func (n *network) broker(id ring.NodeID) *Broker {
	b, _ := n.brokers.Load(id)
	return b.(*Broker)
}

func (n *network) restart(self ring.NodeID) {
	reaches := func(id ring.NodeID) bool { return n.isolated.Load() != id && n.isolated.Load() != self }
	desks := permits.New(permits.Config{
		Self: self, Command: func(context.Context, []byte) ([]byte, error) { return nil, errors.New("there is no home") },
		Others:   func() []ring.NodeID { return testNodes[1:] },
		Replicas: func() permits.Replicas { return permits.Enough },
	})
	b := New(Config{
		Desks: desks,
		Self:  self, Logger: slog.New(slog.DiscardHandler), Up: reaches, Seen: reaches,
		Avoided: func(ring.NodeID) bool { return false },
		Stretch: func(d time.Duration) time.Duration { return d },
		Others: func() []ring.NodeID {
			return slices.DeleteFunc(slices.Clone(testNodes), func(id ring.NodeID) bool { return id == self })
		},
		Call: func(ctx context.Context, to ring.NodeID, r *Request) (Reply, error) {
			n.calls.Add(1)
			time.Sleep(time.Millisecond)
			if !reaches(to) || n.deaf.Load() == to || n.mute.Load() == self {
				return Reply{}, errors.New("unreachable")
			}
			reply, err := n.broker(to).Serve(ctx, r)
			if n.old.Load() == to {
				reply.Process = 0
			}
			return reply, err
		},
	})
	desks.UseOlder(b)
	n.t.Cleanup(b.Close)
	n.t.Cleanup(desks.Close)
	former, restarted := n.brokers.Swap(self, b)
	if restarted {
		former.(*Broker).cfg.Desks.Close()
		former.(*Broker).Close()
	}
}

// collect has a node ask for some of three permits, for five seconds.
func (n *network) collect(id ring.NodeID, tasks int) (all []permits.Permit) {
	w := n.broker(id).cfg.Desks.NewWaiter(testName, permits.Rule{Limit: taskcall.Limit{AtOnce: 3}, OnNode: 10}, nil)
	w.Want("", tasks)
	defer w.Want("", 0)
	for range 100 {
		time.Sleep(50 * time.Millisecond)
		all = append(all, w.Take(tasks)...)
	}
	return all
}

func (n *network) ask(id ring.NodeID, tasks, want int) []permits.Permit {
	n.t.Helper()
	all := n.collect(id, tasks)
	if len(all) != want {
		n.t.Fatalf("node %s has got %d permits, want %d", id, len(all), want)
	}
	return all
}

func TestRestartFreesOnlyTheNodesOwnPermits(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, node, other ring.NodeID) {
		n.ask(other, 1, 1)
		n.ask(node, 5, 2)
		n.restart(node)
		n.ask(node, 5, 2)
	})
}

func TestFarewellHoldsIfAnEarlierRequestArrivesAfterIt(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.ask(node, 3, 3)
		stopping := n.broker(node).limiterOf(testName)
		var overtaken []Request
		stopping.change(func() {
			for _, to := range stopping.cfg.Others() {
				overtaken = append(overtaken, stopping.request(to))
			}
		})
		stopping.Close()
		for _, r := range overtaken {
			if _, err := n.broker(r.To).Serve(t.Context(), &r); err != nil {
				t.Fatal(err)
			}
		}
		n.isolated.Store(node)
		n.ask(other, 5, 3)
	})
}

func TestFarewellEndsWithARestart(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.ask(node, 1, 1)
		n.restart(node)
		n.ask(node, 1, 1)
		n.isolated.Store(node)
		if held := n.collect(other, 5); len(held) > 2 {
			t.Fatalf("%d permits beside that of the restarted node", len(held))
		}
	})
}

// keeperAndOthers returns the member that is the keeper, and the other two.
func (n *network) keeperAndOthers() (keeper, second, third ring.NodeID) {
	l := n.broker(testNodes[0]).limiterOf(testName)
	l.change(func() { keeper = l.term.Keeper })
	others := n.broker(keeper).cfg.Others()
	return keeper, others[0], others[1]
}

func TestFarewellEndsIfAnotherKeeperHasSeenTheRestart(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, first, _ ring.NodeID) {
		n.ask(first, 1, 1)[0].Release("", 0)
		keeper, node, successor := n.keeperAndOthers()
		n.restart(node)
		n.ask(node, 1, 1)
		n.isolated.Store(node)
		l := n.broker(keeper).limiterOf(testName)
		l.change(func() { l.handOver(successor) })
		if held := n.collect(successor, 5); len(held) > 2 {
			t.Fatalf("%d permits beside that of the restarted node", len(held))
		}
	})
}

func TestFarewellIsIgnoredIfItArrivesAfterTheRestart(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.ask(node, 1, 1)
		stopping := n.broker(node).limiterOf(testName)
		var late []Request
		stopping.change(func() {
			for _, to := range stopping.cfg.Others() {
				nudge := stopping.request(to)
				farewell := nudge
				farewell.Farewell = true
				fromRelease8 := farewell
				fromRelease8.Process = 0
				late = append(late, nudge, farewell, fromRelease8)
			}
		})
		n.restart(node)
		n.ask(node, 1, 1)
		n.isolated.Store(node)
		for _, r := range late {
			if _, err := n.broker(r.To).Serve(t.Context(), &r); err != nil {
				t.Fatal(err)
			}
		}
		if held := n.collect(other, 5); len(held) > 2 {
			t.Fatalf("%d permits beside that of the restarted node", len(held))
		}
	})
}

func TestFarewellEndsIfTheRestartedNodeOnlyAnswers(t *testing.T) {
	for _, runsRelease8 := range []bool{false, true} {
		onEachNode(t, func(t *testing.T, n *network, first, _ ring.NodeID) {
			n.ask(first, 1, 1)[0].Release("", 0)
			_, node, other := n.keeperAndOthers()
			n.ask(other, 1, 1) // the keeper now sends heartbeats
			if runsRelease8 {
				n.old.Store(node)
			}
			n.restart(node)
			n.mute.Store(node)
			n.ask(node, 1, 1)
			n.isolated.Store(node)
			if held := n.collect(other, 5); len(held) > 1 {
				t.Fatalf("%d permits beside two that are held", len(held))
			}
		})
	}
}

func TestFarewellHoldsBeforeTheFirstTerm(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, node, other ring.NodeID) {
		n.broker(node).limiterOf(testName).Close()
		n.isolated.Store(node)
		n.ask(other, 5, 3)
	})
}

func TestFarewellHoldsIfTheKeeperHandsOverAsItStops(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, first, _ ring.NodeID) {
		n.ask(first, 1, 1)[0].Release("", 0)
		keeper, successor, _ := n.keeperAndOthers()
		n.ask(keeper, 3, 3)
		l := n.broker(keeper).limiterOf(testName)
		l.cancel()
		l.workers.Close() // the successor gets no nudge, and learns of its term from the farewell
		l.change(func() { l.handOver(successor) })
		l.Close()
		n.isolated.Store(keeper)
		n.ask(successor, 5, 3)
	})
}

func TestNodeWithForgottenLoansSaysNoFarewell(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.ask(other, 1, 1)
		n.ask(node, 2, 2)
		n.isolated.Store(node) // the farewell of this process is lost, as in a crash
		synctest.Wait()
		n.restart(node)
		restarted := n.broker(node)
		restarted.cfg.Restarted = true
		restarted.cfg.Desks.Declare(testName, nil, permits.Rule{Limit: taskcall.Limit{AtOnce: 3}, Remote: true})
		restarted.limiterOf(testName)
		n.deaf.Store(node) // no keeper learns of the restart
		n.isolated.Store(ring.NodeID(""))
		restarted.Close()
		n.isolated.Store(node)
		n.ask(other, 5, 0)
	})
}

func TestOnlyAMajorityGetsPermits(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		lease := n.ask(node, 1, 1)[0].Lease()
		n.isolated.Store(node)
		held := n.collect(other, 5)
		if len(held) > 2 || lease.Err() != nil {
			t.Fatalf("%d permits beside one whose lease has the state %v", len(held), lease.Err())
		}
		n.ask(node, 5, 0)
		time.Sleep(time.Second)
		if lease.Err() == nil {
			t.Fatal("the lease outlasts the cut")
		}
		held = append(held, n.ask(other, 5, 3-len(held))...)
		n.isolated.Store(ring.NodeID(""))
		n.ask(node, 5, 0)
		for _, p := range held {
			p.Release("", 0)
		}
		n.ask(other, 5, 2)
	})
}

func TestIdleBrokersSendNothing(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.ask(node, 1, 1)[0].Release("task", time.Second)
		time.Sleep(10 * time.Second)
		n.calls.Store(0)
		time.Sleep(time.Minute)
		if calls := n.calls.Load(); calls > 0 {
			t.Errorf("%d calls", calls)
		}
		for _, id := range testNodes {
			if wait := n.broker(id).limiterOf(testName).tend(); wait != never {
				t.Errorf("node %s wakes up every %v", id, wait)
			}
		}
		n.ask(other, 5, 3)
	})
}

func TestIdleKeeperThatCannotBeCalledIsReplaced(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, node, other ring.NodeID) {
		n.ask(other, 1, 1)[0].Release("", 0)
		time.Sleep(time.Minute)
		n.deaf.Store(node)
		held := n.collect(other, 5)
		time.Sleep(lossTime)
		n.ask(other, 5, 3-len(held))
	})
}
