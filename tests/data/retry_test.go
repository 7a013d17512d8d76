package data

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// newTally returns a service of sums, and its command.
func newTally() (typed.Command[int, int], ringcore.Service) {
	count := typed.Command[int, int]{Service: "tally", Name: "count"}
	return count, typed.Service(count.Service, count.By(typed.Update(func(_ *ringcore.Tx, sum *int, n int) (int, error) {
		*sum += n
		return *sum, nil
	})))
}

// A restart makes the replicas forget a command, and the clocks make it look older than its retry says. After the
// second restart, not even the stamps on the disks show a gap.
func TestCommandRunsOnceThroughARestartWithLaterClocks(t *testing.T) {
	count, tally := newTally()
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			testcluster.Simulate(t, nodes, node.Config{Partitions: 8, Services: []ringcore.Service{tally}}, func(t *testing.T, c *testcluster.Cluster) {
				call, err := count.Call("a", 1)
				c.Must(err)
				call.ID = 7
				sent := time.Now()
				_, err = c.Node(0).Command(t.Context(), count.Service, call)
				c.Must(err)
				time.Sleep(time.Second)

				restartAll(c, time.Minute)
				c.Settle()
				c.Put("a stamp", "of the later clocks")
				restartAll(c, time.Minute)

				call.Age = time.Since(sent)
				if _, err := c.Node(0).Command(t.Context(), count.Service, call); !errors.Is(err, ringcore.ErrMaybe) {
					c.Must(err)
				}
				if sum, err := count.Do(t.Context(), c.Node(0), "a", 0); err != nil || sum != 1 {
					t.Errorf("the sum is %d, want 1: %v", sum, err)
				}
			})
		})
	}
}

// The client knows that the bucket is exact, and so retries its commands. n3 learns that later.
func TestCommandRunsOnceAtANodeThatMissedAChangeOfMode(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8, Buckets: "quorum"}, func(t *testing.T, c *cluster) {
		const keys = 24
		n1, n2, n3 := three(c)
		c.Fill(keys, "v")
		slow := sim.Link{Delay: 100 * time.Millisecond, Steady: true}
		c.SetLink(n1, n3, slow)
		c.SetLink(n2, n3, slow)
		beginConversion(t, n1, "default", true)
		cl := c.Client(client.Config{Addrs: []string{n1.Info().Addr}})
		if n3.Parts().Meta.Ring().Exact("default") {
			t.Fatal("n3 is not behind")
		}
		var deletes sync.WaitGroup
		for k := range keys {
			deletes.Go(func() {
				if _, err := cl.Delete(t.Context(), "default", []byte(testcluster.Key(k)), client.WriteOptions{}); err != nil {
					t.Errorf("delete of key %d: %v", k, err)
				}
			})
		}
		deletes.Wait()
	})
}

// newLog is a change after which a command uses a log.
type newLog struct {
	cfg     node.Config
	service string
	call    wire.Call // on the key "a"
	change  func(*testing.T, *cluster)
}

func newLogs(t *testing.T) map[string]newLog {
	count, tally := newTally()
	soleTally := tally
	soleTally.N = 1
	add, err := count.Call("a", 1)
	noError(t, err)
	kvCall := func(cmd codec.Command) wire.Call {
		return wire.Call{Bucket: "default", Key: []byte("a"), Body: codec.AppendCommand(nil, &cmd)}
	}
	toExact := func(t *testing.T, c *cluster) { beginConversion(t, c.Node(0), "default", true) }
	toThree := func(service string) func(*testing.T, *cluster) {
		return func(_ *testing.T, c *cluster) {
			c.Change(admin.ChangeRequest{Kind: "set", Service: service, Replicas: new(3)})
		}
	}
	return map[string]newLog{
		"a bucket turns exact": {
			cfg: node.Config{Buckets: "quorum"}, service: codec.Service, call: kvCall(codec.Command{Op: codec.OpTake}), change: toExact,
		},
		"a service gets replicas": {
			cfg: node.Config{Services: []ringcore.Service{soleTally}}, service: tally.Name, call: add, change: toThree(tally.Name),
		},
		"the cluster gets replicas": {
			cfg: node.Config{Replicas: 1, Services: []ringcore.Service{tally}}, service: tally.Name, call: add, change: toThree(""),
		},
		"an exact bucket gets replicas": {
			cfg: node.Config{Replicas: 1, Buckets: "exact"}, service: codec.Service, call: kvCall(codec.Command{Op: codec.OpPut}), change: toThree(""),
		},
	}
}

// The first try has run before its partition had a log, and its reply was lost.
func TestCommandThatBypassedTheLogDoesNotRunAgain(t *testing.T) {
	for name, x := range newLogs(t) {
		x.cfg.Partitions = 8
		subStory(t, name, 3, x.cfg, func(t *testing.T, c *cluster) {
			c.Put("a", "v")
			call := x.call
			call.ID = 7
			sent := time.Now()
			_, err := c.Node(0).Command(t.Context(), x.service, call)
			noError(t, err)
			retry := func() {
				t.Helper()
				call.Age = time.Since(sent)
				_, err := c.Node(0).Command(t.Context(), x.service, call)
				wantErr(t, err, ringcore.ErrMaybe)
			}

			x.change(t, c)
			retry()
			c.Settle()
			awaitConverted(t, c)
			retry()

			later := call // its first try was sent after the change, and has not arrived
			later.Key = []byte("b")
			later.ID = 8
			later.Age = time.Nanosecond
			_, err = c.Node(0).Command(t.Context(), x.service, later)
			noError(t, err)

			c.Resize(16)
			retry()

			restartAll(c, 0)
			c.Settle()
			retry()
		})
	}
}

// The first try has run at n3 after the other nodes had learnt of the change. One of those leads when the retry arrives.
func TestCommandThatALateNodeRanWithoutTheLogDoesNotRunAgain(t *testing.T) {
	for name, x := range newLogs(t) {
		x.cfg.Partitions = 8
		subStory(t, name, 3, x.cfg, func(t *testing.T, c *cluster) {
			n1, n2, n3 := three(c)
			call := x.call
			call.ID = 7
			call.Key = keyOwnedBy(n3, call.Bucket)
			c.Put(string(call.Key), "v")
			slow := sim.Link{Delay: 100 * time.Millisecond, Steady: true}
			c.SetLink(n1, n3, slow)
			c.SetLink(n2, n3, slow)
			before := n3.Parts().Meta.Ring().Epoch
			x.change(t, c)
			time.Sleep(slow.Delay / 4) // virtual time, in which n1 and n2 install the ring
			if n3.Parts().Meta.Ring().Epoch != before {
				t.Fatal("n3 is not behind")
			}
			sent := time.Now()
			_, lost := n3.Command(t.Context(), x.service, call)
			c.Logf("the first try's reply, which the caller does not get: %v", lost)
			c.Heal()
			c.Settle()
			awaitConverted(t, c)

			c.Kill(n3)
			call.Age = time.Since(sent)
			_, err := n1.Command(t.Context(), x.service, call)
			wantErr(t, err, ringcore.ErrMaybe)
		})
	}
}

// The first try was lost with the leader, which has restarted and leads again. Only the other replicas can tell that it has
// not run.
func TestRetryOlderThanItsLeaderRuns(t *testing.T) {
	count, tally := newTally()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{tally}}, func(t *testing.T, c *testcluster.Cluster) {
		time.Sleep(5 * time.Second) // virtual time, after which no node counts as just started
		_, err := count.Do(t.Context(), c.Node(0), "a", 1)
		c.Must(err)
		leader := c.LeaderOf(count.Service, "", "a")
		sent := time.Now()
		time.Sleep(time.Millisecond)
		c.Crash(leader)
		leader = c.Restart(leader)
		testcluster.Eventually(t, "the restarted node leads", func() error {
			if n := c.LeaderOf(count.Service, "", "a"); n != leader {
				return fmt.Errorf("%s leads", n.Name())
			}
			return nil
		})

		call, err := count.Call("a", 1)
		c.Must(err)
		call.ID = 7
		call.Age = time.Since(sent)
		_, err = c.Node(0).Command(t.Context(), count.Service, call)
		c.Must(err)
		if sum, err := count.Do(t.Context(), c.Node(0), "a", 0); err != nil || sum != 2 {
			t.Errorf("the sum is %d, want 2: %v", sum, err)
		}
	})
}

// keyOwnedBy returns a key of the bucket whose first replica is on n.
func keyOwnedBy(n *node.Node, bucket string) []byte {
	for k := 0; ; k++ {
		key := []byte(testcluster.Key(k))
		if n.Parts().Meta.Ring().Owner(n.Locate(bucket, key)) == n.Info().ID {
			return key
		}
	}
}

// restartAll stops all nodes, and starts them with clocks that are off by skew.
func restartAll(c *testcluster.Cluster, skew time.Duration) {
	all := c.Nodes()
	for _, n := range all {
		c.Stop(n)
		c.Machine(n).SetClock(skew)
	}
	for _, n := range all {
		_, err := c.TryRestart(n)
		c.Must(err)
	}
}

// The sender of a refused batch runs its commands one by one, under other ids. So its first try must not run after that.
func TestRetriedBatchIsNotRefusedByAFullDisk(t *testing.T) {
	count, tally := newTally()
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{tally}}, func(t *testing.T, c *testcluster.Cluster) {
		_, err := count.Do(t.Context(), c.Node(0), "a", 1)
		c.Must(err)
		for _, n := range c.Nodes() {
			c.FillDisk(n)
		}
		time.Sleep(10 * time.Second)

		call, err := count.Call("a", 1)
		c.Must(err)
		batched := wire.BatchedCall{Partition: uint16(c.Node(0).Locate("", call.Key)), Key: call.Key, Body: call.Body}
		retry := wire.Call{ID: 7, Age: time.Millisecond, Flags: wire.CallBatch, Key: call.Key, Body: batched.Append(nil)}
		answered := make(chan error, 1)
		c.Node(0).Parts().Router.Do(wire.OpCommand, wire.ServiceID(count.Service), retry, 0, time.Time{}, func(code wire.Code, _ uint64, body []byte) {
			answered <- wire.Errorf(code, "%s", body)
		})
		err = <-answered
		if errors.Is(err, ringcore.ErrRefused) {
			t.Fatalf("the first try may still run, and the retry gets %v", err)
		}
		c.WantError(err, "make room")
	})
}
