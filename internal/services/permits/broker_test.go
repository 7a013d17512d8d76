package permits

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

var (
	testName  = Name{"jobs", "call"}
	testNodes = []ring.NodeID{"a", "b", "c"}
	testRule  = Rule{Limit: taskcall.Limit{AtOnce: 3}, OnNode: 10}
)

// memoryStore is the committed records of a home.
type memoryStore map[string][]byte

func (s memoryStore) Put(key, value []byte) { s[string(key)] = bytes.Clone(value) }
func (s memoryStore) Delete(key []byte)     { delete(s, string(key)) }
func (memoryStore) Now() time.Time          { return time.Now() }

func (s memoryStore) Ascend(_ []byte, fn func([]byte, vnodes.Record) bool) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if !fn([]byte(key), vnodes.Record{Value: s[key]}) {
			return
		}
	}
}

// network is three brokers, of which one may be cut off, and a home that the first of the others leads.
type network struct {
	t        *testing.T
	brokers  sync.Map
	isolated atomic.Value
	deaf     atomic.Value // it gets no nudges and no replies
	calls    atomic.Int64
	delays   sync.Map // by node: how much longer a reply to it travels
	replicas atomic.Uint32
	removed  atomic.Int32

	mu      sync.Mutex // guards the rest
	records memoryStore
	keeper  *keeper
	depose  context.CancelFunc
}

// onEachNode runs a story three times, so that its first node is the keeper once.
func onEachNode(t *testing.T, story func(t *testing.T, n *network, node, other ring.NodeID)) {
	for i, node := range testNodes {
		bubble.Run(t, func(t *testing.T) {
			n := &network{t: t, records: memoryStore{"h": []byte(`{"doubt":"none"}`)}}
			for _, id := range testNodes {
				n.restart(id)
			}
			story(t, n, node, testNodes[(i+1)%len(testNodes)])
		})
	}
}

func durationOf(byNode *sync.Map, id ring.NodeID) time.Duration {
	stored, _ := byNode.Load(id)
	d, _ := stored.(time.Duration)
	return d
}

func (n *network) broker(id ring.NodeID) *Broker {
	b, _ := n.brokers.Load(id)
	return b.(*Broker)
}

var errUnreachable = errors.New("unreachable")

// restart is a crash: the former process sends nothing more.
func (n *network) restart(self ring.NodeID) {
	var b *Broker
	reaches := func(to ring.NodeID) bool {
		n.calls.Add(1)
		time.Sleep(time.Millisecond)
		return n.isolated.Load() != self && n.isolated.Load() != to && n.broker(self) == b
	}
	b = New(Config{
		Self: self, Logger: slog.New(slog.DiscardHandler),
		Stretch:      func(d time.Duration) time.Duration { return d },
		Replicas:     func() Replicas { return Replicas(n.replicas.Load()) },
		Removed:      func() int { return int(n.removed.Load()) },
		KnowsWorkers: func() bool { return false },
		Others: func() []ring.NodeID {
			return slices.DeleteFunc(slices.Clone(testNodes), func(id ring.NodeID) bool { return id == self })
		},
		Command: func(_ context.Context, cmd []byte) ([]byte, error) {
			if !reaches(self) {
				return nil, errUnreachable
			}
			reply, err := n.command(cmd)
			time.Sleep(durationOf(&n.delays, self))
			if n.deaf.Load() == self {
				return nil, errUnreachable
			}
			return reply, err
		},
		Nudge: func(_ context.Context, to ring.NodeID, names []Name) error {
			if !reaches(to) || n.deaf.Load() == to {
				return errUnreachable
			}
			n.broker(to).Nudged(names)
			return nil
		},
	})
	n.t.Cleanup(b.Close)
	former, restarted := n.brokers.Swap(self, b)
	if restarted {
		former.(*Broker).Close()
	}
	b.protocol.Store(&protocol{records: true})
}

func (n *network) command(cmd []byte) (_ []byte, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	leader := n.broker(testNodes[slices.IndexFunc(testNodes, func(id ring.NodeID) bool { return n.isolated.Load() != id })])
	if n.keeper != nil && n.keeper.Broker != leader {
		n.endLead()
	}
	if n.keeper == nil {
		var ctx context.Context
		ctx, n.depose = context.WithCancel(context.Background())
		if n.keeper, err = loadKeeper(ctx, leader, n.records); err != nil {
			return nil, err
		}
	}
	return n.keeper.command(n.records, cmd)
}

// endLead needs mu.
func (n *network) endLead() {
	n.depose()
	n.keeper = nil
}

// changeKeeper has the next command find a new keeper, and the records that keep accepts.
func (n *network) changeKeeper(keep func(key string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.endLead()
	maps.DeleteFunc(n.records, func(key string, _ []byte) bool { return !keep(key) })
}

func all(string) bool { return true }

func (n *network) stored() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.records) - 1 // without the head
}

// collect has a node ask for permits, for five seconds.
func (n *network) collect(id ring.NodeID, rule Rule, tasks int) (all []Permit) {
	w := n.broker(id).NewWaiter(testName, rule, nil)
	w.Want("", tasks)
	defer w.Want("", 0)
	for range 100 {
		time.Sleep(collectTime / 2)
		all = append(all, w.Take(tasks)...)
	}
	return all
}

func (n *network) askUnder(rule Rule, id ring.NodeID, tasks, want int) []Permit {
	n.t.Helper()
	all := n.collect(id, rule, tasks)
	if len(all) != want {
		n.t.Fatalf("node %s has got %d permits, want %d", id, len(all), want)
	}
	return all
}

func (n *network) ask(id ring.NodeID, tasks, want int) []Permit {
	n.t.Helper()
	return n.askUnder(testRule, id, tasks, want)
}

func TestPermitsOfACrashedNodeReturnAfterTheirLease(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, node, other ring.NodeID) {
		n.ask(other, 1, 1)
		n.ask(node, 1, 1)
		n.restart(node)
		n.ask(node, 5, 1)
		n.ask(node, 5, 0)
		n.ask(node, 5, 1)
	})
}

func TestStoppingNodeReleasesItsPermits(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, _ ring.NodeID) {
		held := n.ask(node, 3, 3)
		b := n.broker(node)
		b.cancel()
		b.workers.Close()
		held[0].Release("", 0)
		held[1].Release("", 0)
		b.Close()
		if left := n.stored(); left != 1 {
			t.Errorf("%d records are left, want that of the try that has not returned", left)
		}
	})
}

func TestLeaseLapsesBeforeItsPermitIsReused(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		first := n.ask(node, 1, 1)[0]
		n.isolated.Store(node)
		n.ask(other, 5, 2)
		time.Sleep(3 * time.Second)
		if first.Lease().Err() != nil {
			t.Fatal("the lease has lapsed after 8 s")
		}
		w := n.broker(other).NewWaiter(testName, testRule, nil)
		w.Want("", 1)
		<-first.Lease().Done()
		time.Sleep(time.Second)
		if w.Ready() {
			t.Fatal("the permit is reused within a second of its lapse")
		}
		time.Sleep(3 * time.Second)
		if !w.Ready() {
			t.Fatal("the permit is not reused")
		}
		n.isolated.Store(ring.NodeID(""))
		time.Sleep(2 * time.Second)
		if first.Await(t.Context()) {
			t.Error("a permit that has lapsed starts a try")
		}
	})
}

func TestNewKeeperCountsEachLeaseFromItsOwnStart(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, node, other ring.NodeID) {
		n.ask(node, 3, 3)
		time.Sleep(time.Minute)
		n.isolated.Store(node)
		n.changeKeeper(all)
		n.ask(other, 5, 0)
		n.ask(other, 5, 0)
		n.ask(other, 5, 3)
	})
}

func TestRecordsOfALostReplyAreDeletedAtOnce(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.ask(node, 1, 1)
		n.deaf.Store(node)
		n.ask(node, 5, 0)
		n.deaf.Store(ring.NodeID(""))
		n.ask(other, 5, 2)
	})
}

func TestAdoptedPermitIsCountedOnce(t *testing.T) {
	remote := testRule
	remote.Remote = true
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		lent := n.askUnder(remote, node, 1, 1)[0]
		number := lent.Lend(t.Context(), 5*time.Minute)
		if loan := lent.Loan(); loan < 290*time.Second || loan > 293*time.Second {
			t.Errorf("a loan of %v under a WorkerTimeout of 5 minutes", loan)
		}
		lent.Abandon(t.Context(), time.Now())
		time.Sleep(time.Minute)
		n.askUnder(remote, other, 5, 2)
		adopted := n.broker(other).Adopt(testName, remote, "", number, 5*time.Minute)
		if loan := adopted.Loan(); loan > 0 {
			t.Errorf("a loan of %v before the keeper has answered", loan)
		}
		time.Sleep(2 * time.Minute)
		if n.stored() != 3 || adopted.Loan() < 290*time.Second {
			t.Errorf("%d records, and a loan of %v", n.stored(), adopted.Loan())
		}
		adopted.Release("", 0)
		n.askUnder(remote, node, 5, 1)
	})
}

func TestNothingIsGrantedForTheLongestLeaseAfterALoss(t *testing.T) {
	patient := testRule
	patient.WorkerTimeout = time.Minute
	for name, lose := range map[string]func(*network){
		"all records": func(n *network) { n.changeKeeper(func(string) bool { return false }) },
		"those of two replicas that were forced out": func(n *network) {
			n.changeKeeper(func(key string) bool { return key[0] == headTag })
			n.removed.Store(2)
		},
		"some": func(n *network) {
			n.changeKeeper(func(key string) bool { return key[0] == headTag })
			n.broker("a").NoteLoss()
		},
	} {
		onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
			running := n.askUnder(patient, node, 1, 1)[0]
			lose(n)
			for range 11 {
				n.askUnder(patient, other, 5, 0)
				n.changeKeeper(all)
			}
			time.Sleep(5 * time.Second)
			for _, p := range n.askUnder(patient, other, 5, 2) {
				if p.number == running.number {
					t.Errorf("%s: a number is reused", name)
				}
			}
			if running.Lease().Err() != nil {
				t.Errorf("%s: the running try is interrupted", name)
			}
		})
	}
}

func TestLeasesAreLongerWhileTheHomeIsAboutToStop(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		running := n.ask(node, 3, 3)[0]
		n.replicas.Store(uint32(Draining))
		time.Sleep(time.Second)
		n.isolated.Store(node)
		for range 10 {
			n.ask(other, 5, 0)
		}
		n.isolated.Store(ring.NodeID(""))
		n.replicas.Store(uint32(Few))
		time.Sleep(time.Second)
		if running.Lease().Err() != nil {
			t.Fatal("the try is interrupted")
		}
		n.isolated.Store(node)
		n.ask(other, 5, 0)
		n.ask(other, 5, 0)
		time.Sleep(retryPause)
		if running.Lease().Err() == nil {
			t.Fatal("the lease stays long")
		}
		n.ask(other, 5, 3)
	})
}

func TestPauseAndSlowRateOutlastAllProcesses(t *testing.T) {
	slow := Rule{Limit: taskcall.Limit{PerSecond: 1.0 / 120}, OnNode: 10}
	for pause, rule := range map[time.Duration]Rule{2 * time.Minute: testRule, 0: slow} {
		onEachNode(t, func(_ *testing.T, n *network, node, other ring.NodeID) {
			n.askUnder(rule, node, 1, 1)[0].Release("task", pause)
			time.Sleep(time.Second)
			for _, id := range testNodes {
				n.restart(id)
			}
			n.askUnder(rule, other, 1, 0)
			time.Sleep(100 * time.Second)
			n.askUnder(rule, other, 1, 0)
			time.Sleep(5 * time.Second)
			n.askUnder(rule, other, 1, 1)
		})
	}
}

func TestRecordsUnderAFormerNameCount(t *testing.T) {
	renamed := Name{testName.Service, "post"}
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.broker(node).Declare(renamed, []string{testName.Task}, testRule)
		n.ask(node, 2, 2)
		n.isolated.Store(node)
		n.changeKeeper(all)
		n.ask(other, 5, 1)
	})
}

func TestIdleBrokersSendAndStoreNothing(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		n.ask(node, 1, 1)[0].Release("task", time.Second)
		n.ask(other, 1, 1)
		n.restart(other)
		n.ask(node, 1, 1)[0].Release("", 0)
		time.Sleep(20 * time.Second)
		n.calls.Store(0)
		time.Sleep(time.Minute)
		if calls := n.calls.Load(); calls > 0 || n.stored() > 0 {
			t.Errorf("%d calls and %d records", calls, n.stored())
		}
		for _, id := range testNodes {
			if wait := n.broker(id).limiterOf(testName).tend(); wait != never {
				t.Errorf("node %s wakes up every %v", id, wait)
			}
		}
		if wait := n.keeper.tend(); wait != never {
			t.Errorf("the keeper wakes up every %v", wait)
		}
		n.ask(other, 5, 3)
	})
}

func TestBrokerWithoutAClusterKeepsItsOwnPermits(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		n := &network{t: t}
		b := New(Config{Self: "a", Logger: slog.New(slog.DiscardHandler)})
		defer b.Close()
		n.brokers.Store(b.cfg.Self, b)
		n.ask("a", 5, 3)[0].Release("", 0)
		n.ask("a", 5, 1)
	})
}

func TestHomeIsTheSamePartitionInEveryRing(t *testing.T) {
	for q := ring.MinPartitions; q <= ring.MaxPartitions; q *= 2 {
		if p := ring.Locate(ring.HashKey("", []byte(builtin.PermitsKey)), q); p != builtin.PermitsHome {
			t.Errorf("it is partition %d of %d", p, q)
		}
	}
}

func TestHomeExtendsNoLeaseWhileAKeeperOfRelease9MayWork(t *testing.T) {
	for name, begin := range map[string]func(n *network, node ring.NodeID){
		"most members have yet to leave that protocol": func(n *network, node ring.NodeID) {
			for _, other := range n.broker(node).cfg.Others() {
				n.broker(other).UseRecords(false)
			}
			n.changeKeeper(func(string) bool { return false })
		},
		"the home is closed": func(n *network, node ring.NodeID) {
			if err := n.broker(node).CloseHome(n.t.Context()); err != nil {
				n.t.Fatal(err)
			}
			n.changeKeeper(all)
		},
	} {
		onEachNode(t, func(t *testing.T, n *network, node, _ ring.NodeID) {
			running := n.ask(node, 1, 1)[0]
			begin(n, node)
			for range 8 {
				n.ask(node, 1, 0)
			}
			if running.Lease().Err() == nil {
				t.Errorf("%s: the try goes on", name)
			}
		})
	}
}

// idleOlder stands for the protocol of release 9, whose updates a story delivers itself.
type idleOlder struct{}

func (idleOlder) Wake(Name)                 {}
func (idleOlder) Backlogs(string) []Backlog { return nil }
func (idleOlder) Due(func(Name, time.Time)) {}

// Long round trips stretch a lease of release 9, and not that of a record.
func TestLeaseOfRelease9DoesNotOutlastARecord(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, node, other ring.NodeID) {
		clear(n.records)
		b := n.broker(node)
		b.UseOlder(idleOlder{})
		w := b.NewWaiter(testName, testRule, nil)
		w.Want("", 3)
		b.Desk(testName, nil).Answer(&Update{Grants: []grant{{Permits: 3}}}, time.Now().Add(14*time.Second))
		running := w.Take(3)[0]
		b.NoteBirth(time.Now())
		for _, id := range testNodes {
			n.broker(id).UseRecords(true)
		}
		time.Sleep(time.Second / 2)
		n.isolated.Store(node)
		next := n.broker(other).NewWaiter(testName, testRule, nil)
		next.Want("", 1)
		<-running.Lease().Done()
		time.Sleep(time.Second)
		if next.Ready() {
			t.Fatal("the permit is reused within a second of its lapse")
		}
		time.Sleep(2 * time.Second)
		if !next.Ready() {
			t.Fatal("the wait of the upgrade has not ended early")
		}
	})
}
