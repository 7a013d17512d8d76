package overload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

func TestQueriesOfOneClientRunBesideEachOther(t *testing.T) {
	withLedger(t, 3, func(t *testing.T, l *ledger) {
		on := typed.Client(l.Client(client.Config{}))
		for _, keys := range []int{64, 1} {
			ask := func(i int) {
				if _, err := ledgerPeek.Do(t.Context(), on, testcluster.Key(i%keys), 5*time.Millisecond); err != nil {
					t.Error(err)
				}
			}
			callInLoops(64, 1, 0, ask) // the partitions elect leaders
			began := time.Now()
			rate := float64(len(callInLoops(64, 200*time.Millisecond, 0, ask))) / time.Since(began).Seconds()
			t.Logf("%.0f queries a second of %d keys", rate, keys)
			if rate < 9000 {
				t.Error("want 9,000")
			}
		}
	})
}

// The queries enter at one node, which forwards most of them over the connections that carry consensus.
func TestQueriesCauseNoElections(t *testing.T) {
	withLedger(t, 3, func(t *testing.T, l *ledger) {
		const length = 2 * time.Second
		for i := range 32 {
			l.book(testcluster.Key(i))
		}
		l.Fill(32, "v")
		p99OfPuts := func() time.Duration {
			took := callInLoops(8, length, 40*time.Millisecond, func(i int) { l.PutAt(l.Node(0), testcluster.Key(i), "v") })
			return took[len(took)*99/100]
		}
		usual := p99OfPuts()
		before := l.elections()
		var failed atomic.Int32
		var load sync.WaitGroup
		load.Go(func() {
			callInLoops(32, length, 16*time.Millisecond, func(i int) {
				load.Go(func() {
					if _, err := ledgerPeek.Do(t.Context(), l.Node(0), testcluster.Key(i), 5*time.Millisecond); err != nil {
						failed.Add(1)
					}
				})
			})
		})
		beside := p99OfPuts()
		load.Wait()
		elections := l.elections() - before
		t.Logf("p99 of puts: %v, usually %v; %d elections; %d queries failed", beside, usual, elections, failed.Load())
		if beside > 2*usual || elections > 0 || failed.Load() > 0 {
			t.Error("want twice the usual at most, and none of the others")
		}
	})
}

func TestSlowQueryRunsOnceAndBlocksNoCommand(t *testing.T) {
	for name, c := range map[string]struct {
		replicas   int
		idle, wait time.Duration
		storage    tuning.Storage
	}{
		"after the lease": {replicas: 3, idle: 2 * time.Second, wait: time.Minute},
		"under the lease": {replicas: 3, wait: 3 * time.Second},
		"one replica":     {replicas: 1, wait: 3 * time.Second},
		"large files":     {replicas: 3, idle: 5 * time.Second, wait: 3 * time.Second, storage: tuning.Storage{LargeBytes: 1024, FlushAge: time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			withLedger(t, c.replicas, func(t *testing.T, l *ledger) {
				leader, keys := l.leader(), []string{"k", l.neighbour()}
				l.book("k")
				time.Sleep(c.idle)
				var query sync.WaitGroup
				l.readsNoRange = c.replicas == 1 // or it would run between commands
				query.Go(func() { l.slowAudit(leader, c.wait) })
				time.Sleep(time.Millisecond)
				took := callInLoops(2, c.wait+time.Second, c.wait/50, func(i int) { l.book(keys[i]) })
				query.Wait()
				t.Logf("the query ran %d times, and the slowest of %d commands took %v", l.audits.Load(), len(took), slices.Max(took))
				if l.audits.Load() != 1 || slices.Max(took) > 200*time.Millisecond {
					t.Error("want one run, and no wait")
				}
			}, func(s *testcluster.Spec) { s.Tuning = c.storage })
		})
	}
}

func TestQueriesSeeWholeCommandsInOrder(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			withLedger(t, replicas, func(t *testing.T, l *ledger) {
				l.readsNoRange = replicas == 1 // or they would run between commands
				nodes, leader := l.Nodes(), l.leader()
				var known, answers atomic.Int64 // known is a count that some call has returned
				call := func(i int) {
					least := known.Load()
					var n int
					var err error
					if on := nodes[i%replicas]; i < 3 {
						n, err = ledgerBook.Do(t.Context(), on, "k", struct{}{})
					} else {
						n, err = ledgerAudit.Do(t.Context(), on, "k", time.Duration((i-3)*(i-3))*3*time.Millisecond)
					}
					if failure, ok := errors.AsType[*wire.Error](err); ok && failure.Code == wire.ServiceError {
						t.Error(err)
					}
					if err != nil {
						return
					}
					if int64(n) < least {
						t.Errorf("the count is %d after it was %d", n, least)
					}
					known.Store(int64(n))
					answers.Add(1)
				}
				var load sync.WaitGroup
				load.Go(func() { callInLoops(12, time.Duration(replicas+1)*time.Second, 25*time.Millisecond, call) })
				if replicas > 1 {
					before := l.elections()
					time.Sleep(time.Second)
					l.Isolate(leader)
					time.Sleep(2500 * time.Millisecond)
					l.Heal()
					load.Wait()
					l.AwaitHealthy()
					if l.elections() == before {
						t.Error("the leader has not changed")
					}
				}
				load.Wait()
				t.Logf("%d answers, up to the count %d", answers.Load(), known.Load())
				if answers.Load() < 200 {
					t.Error("that is too few")
				}
			})
		})
	}
}

func TestSlowQuerySeesNoRenewedEntryExpire(t *testing.T) {
	svc := typed.Service("ledger",
		ledgerBook.By(func(tx *ringcore.Tx, _ struct{}) (int, error) {
			tx.Map("m").PutUntil([]byte("e"), []byte("1"), tx.Now().Add(time.Second))
			return 0, nil
		}),
		ledgerPeek.By(func(tx *ringcore.Tx, wait time.Duration) (int, error) {
			time.Sleep(wait)
			value, _ := tx.Map("m").Get([]byte("e"))
			return len(value), nil
		}),
	)
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{svc}}, func(t *testing.T, c *testcluster.Cluster) {
		l := &ledger{Cluster: c, t: t}
		l.book("k")
		leader := l.leader()
		l.book("k")
		var renewals sync.WaitGroup
		renewals.Go(func() { callInLoops(1, 2*time.Second, 300*time.Millisecond, func(int) { l.book("k") }) })
		if n, err := ledgerPeek.Do(t.Context(), leader, "k", 2*time.Second); n != 1 || err != nil {
			t.Errorf("while it is renewed: %d, %v", n, err)
		}
		renewals.Wait()
		time.Sleep(time.Second)
		if n, err := ledgerPeek.Do(t.Context(), leader, "k", 0); n != 0 || err != nil {
			t.Errorf("after it has expired: %d, %v", n, err)
		}
	})
}

// twinRecords is a leaderless vnode whose commands write two equal records. It has a hook, and is replaced after each
// write of another replica.
type twinRecords struct{}

func (twinRecords) Blind([]byte) bool { return true }

func (twinRecords) Opened(context.Context) error { return nil }

func (twinRecords) Command(tx *ringcore.Tx, value []byte) ([]byte, error) {
	tx.Put([]byte("a"), value)
	tx.Put([]byte("b"), value)
	return nil, nil
}

func (twinRecords) Query(tx *ringcore.Tx, _ []byte) (_ []byte, err error) {
	first, _ := tx.Get([]byte("a"))
	time.Sleep(300 * time.Millisecond)
	tx.Ascend(nil, func(key []byte, r ringcore.Record) bool {
		if !bytes.Equal(r.Value, first) {
			err = fmt.Errorf("a was %q, and %s is %q", first, key, r.Value)
		}
		return true
	})
	return first, err
}

func TestLeaderlessQuerySeesWholeCommandsAndBlocksNone(t *testing.T) {
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{testcluster.Service("twins", 3, twinRecords{})}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		var queries sync.WaitGroup
		defer queries.Wait()
		queries.Go(func() {
			callInLoops(3, time.Second, 0, func(i int) {
				if _, err := c.Node(i).Query(t.Context(), "twins", ringcore.Call{Key: []byte("k")}); err != nil {
					t.Error(err)
				}
			})
		})
		n := 0
		took := callInLoops(1, time.Second, 20*time.Millisecond, func(int) {
			n++
			if _, err := c.Node(n%3).Command(t.Context(), "twins", ringcore.Call{Key: []byte("k"), Body: fmt.Append(nil, n)}); err != nil {
				t.Error(err)
			}
		})
		t.Logf("the slowest command took %v", slices.Max(took))
		if slices.Max(took) > 100*time.Millisecond {
			t.Error("it has waited for a query")
		}
	})
}

func TestFloodOfSlowQueriesIsRefusedAndSparesOtherKeys(t *testing.T) {
	withLedger(t, 3, func(t *testing.T, l *ledger) {
		const length, handler = 4 * time.Second, time.Second
		leader, other := l.leader(), l.neighbour()
		l.book(other)
		var answered, refused atomic.Int32
		ask := func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*handler)
			defer cancel()
			_, err := ledgerAudit.Do(ctx, leader, "k", handler)
			switch failure, _ := errors.AsType[*wire.Error](err); {
			case err == nil:
				answered.Add(1)
			case failure != nil && failure.Code == wire.Overload:
				refused.Add(1)
			default:
				t.Error(err)
			}
		}
		var flood sync.WaitGroup
		flood.Go(func() { callInLoops(50, length, 10*time.Millisecond, func(int) { flood.Go(ask) }) })
		took := callInLoops(1, length, 100*time.Millisecond, func(int) {
			if _, err := ledgerAudit.Do(t.Context(), leader, other, 0); err != nil {
				t.Error(err)
			}
		})
		flood.Wait()
		t.Logf("%d answered, %d refused; the other key's slowest took %v", answered.Load(), refused.Load(), slices.Max(took))
		if answered.Load() < 4*3000 || refused.Load() < 1000 || slices.Max(took) > handler/2 {
			t.Error("want 3,000 answers a second, the rest refused, and no wait for the other key")
		}
		if wasted := int(l.audits.Load()-answered.Load()) - len(took); wasted != 0 {
			t.Errorf("%d runs have answered nobody", wasted)
		}
	})
}

func TestSlowFollowedQueryDelaysNoOther(t *testing.T) {
	withLedger(t, 3, func(t *testing.T, l *ledger) {
		const slow = time.Second
		leader, other := l.leader(), l.neighbour()
		ctx, cancel := context.WithCancel(t.Context())
		var followers sync.WaitGroup
		follow := func(key string, wait time.Duration) *atomic.Int64 {
			seen := new(atomic.Int64)
			followers.Go(func() {
				for n := range ledgerPeek.Follow(ctx, leader, key, wait) {
					seen.Store(int64(n))
				}
			})
			return seen
		}
		slowSeen, otherSeen := follow("k", slow), follow(other, 0)
		last := 0
		for range 10 {
			last = l.book("k")
			n := l.book(other)
			time.Sleep(slow / 3)
			if otherSeen.Load() != int64(n) {
				t.Errorf("the other subscriber has %d, want %d", otherSeen.Load(), n)
			}
		}
		time.Sleep(4 * slow)
		if slowSeen.Load() != int64(last) {
			t.Errorf("the slow subscriber has %d, want %d", slowSeen.Load(), last)
		}
		cancel()
		followers.Wait()
	})
}

func TestSlowQueryOutlastsItsVnode(t *testing.T) {
	for name, change := range map[string]func(l *ledger, leader *node.Node){
		"resize":  func(l *ledger, _ *node.Node) { l.Resize(16) },
		"stop":    func(l *ledger, leader *node.Node) { l.Stop(leader) },
		"handoff": func(l *ledger, leader *node.Node) { l.Join(); l.Leave(leader) },
	} {
		t.Run(name, func(t *testing.T) {
			withLedger(t, 3, func(_ *testing.T, l *ledger) {
				leader := l.leader()
				on := l.Others(leader)[0]
				var query sync.WaitGroup
				query.Go(func() { l.slowAudit(on, 8*time.Second) })
				time.Sleep(100 * time.Millisecond)
				change(l, leader)
				query.Wait()
			})
		})
	}
}

func TestSlowQueryDoesNotProlongThePauseOfAResize(t *testing.T) {
	withLedger(t, 3, func(t *testing.T, l *ledger) {
		const slow = 10 * time.Second
		var query sync.WaitGroup
		query.Go(func() { l.slowAudit(l.Node(1), slow) })
		time.Sleep(100 * time.Millisecond)
		l.BeginResize(16)
		longest := slices.Max(callInLoops(1, slow, 50*time.Millisecond, func(int) { l.book("other") }))
		query.Wait()
		l.AwaitResize(16)
		t.Logf("the longest command took %v", longest)
		if runs := l.audits.Load(); longest > 1500*time.Millisecond || runs != 1 {
			t.Errorf("a command took %v, and the query has run %d times", longest, runs)
		}
	})
}
