package ringcoretest_test

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
)

var key = ringcore.Call{Key: []byte("k")}

// want runs a command or query of key, and compares the count.
func want(t *testing.T, do request, count uint64) {
	t.Helper()
	if err := expect(do, key, count); err != nil {
		t.Fatal(err)
	}
}

// others returns the running nodes but one.
func others(c *ringcoretest.Cluster, but *ringcore.Node) (nodes []*ringcore.Node) {
	for _, n := range c.Nodes() {
		if n != but {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func TestAnotherNodeTakesOverFromAStruckLeader(t *testing.T) {
	testenv.SlowUnderRace(t)
	for name, strike := range map[string]func(c *ringcoretest.Cluster, leader *ringcore.Node){
		"Kill":     (*ringcoretest.Cluster).Kill,
		"Pause":    (*ringcoretest.Cluster).Pause,
		"Isolate":  func(c *ringcoretest.Cluster, leader *ringcore.Node) { c.Isolate(leader) },
		"FillDisk": (*ringcoretest.Cluster).FillDisk,
		"Cut": func(c *ringcoretest.Cluster, leader *ringcore.Node) {
			for _, n := range others(c, leader) {
				c.Cut(n, leader)
			}
		},
		"CutOneWay": func(c *ringcoretest.Cluster, leader *ringcore.Node) {
			for _, n := range others(c, leader) {
				c.CutOneWay(leader, n)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ringcoretest.Simulate(t, 3, counters("disk"), func(t *testing.T, c *ringcoretest.Cluster) {
				leader := c.Leader("counter", "k")
				want(t, leader.Command, 1)
				strike(c, leader)
				time.Sleep(10 * time.Second)
				want(t, others(c, leader)[0].Command, 2)
				if c.Leader("counter", "k") == leader {
					t.Error("it still leads")
				}
				c.Heal()
				if name == "Kill" {
					leader = c.Restart(leader)
				}
				c.Settle()
				want(t, leader.Command, 3)
			})
		})
	}
}

// Even a node that needs neither network nor disk for a command.
func TestKilledNodeAnswersNothing(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 1, counters("memory"), func(t *testing.T, c *ringcoretest.Cluster) {
		n := c.Leader("counter", "k")
		want(t, n.Command, 1)
		c.Kill(n)
		for _, do := range []request{n.Command, n.Query} {
			if err := expect(do, key, 0); !errors.Is(err, ringcore.ErrClosed) {
				t.Errorf("got %v, want ErrClosed", err)
			}
		}
	})
}

func TestResumeEndsAPause(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 1, counters("disk"), func(t *testing.T, c *ringcoretest.Cluster) {
		n, began := c.Node(0), time.Now()
		c.Pause(n)
		time.AfterFunc(time.Second, func() { c.Resume(n) })
		if want(t, n.Command, 1); time.Since(began).Round(100*time.Millisecond) != time.Second {
			t.Errorf("a command took %v through a pause of 1s", time.Since(began))
		}
	})
}

// clock answers the time of its node.
type clock struct{}

func (clock) Command(tx *ringcore.Tx, _ []byte) ([]byte, error) { return tx.Now().MarshalText() }

func TestSkewClockMovesTheTimeOfCommands(t *testing.T) {
	t.Parallel()
	cfg := ringcore.Config{Services: []ringcore.Service{{Name: "clock", New: func(ringcore.Partition) ringcore.Vnode { return clock{} }}}}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		const ahead = 5 * time.Second
		c.SkewClock(c.Node(0), ahead)
		time.Sleep(10 * ahead)
		var now time.Time
		reply, err := c.Node(0).Command(t.Context(), "clock", key)
		if err := errors.Join(err, now.UnmarshalText(reply)); err != nil || time.Until(now).Round(100*time.Millisecond) != ahead {
			t.Errorf("the node is ahead by %v: %v", time.Until(now), err)
		}
	})
}

func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	old, next := ringcore.Config{Partitions: 8}, counters("disk")
	next.Capabilities = []ringcore.Capability{{Name: "counter.form", Newest: 2}}
	held := next
	held.Hold = map[string]int{"counter.form": 1}
	ringcoretest.Simulate(t, 3, old, func(t *testing.T, c *ringcoretest.Cluster) {
		uses := func(version int) {
			t.Helper()
			c.Settle()
			time.Sleep(5 * time.Second)
			if got := c.Node(0).Capability("counter.form"); got != version {
				t.Fatalf("the cluster uses version %d, want %d", got, version)
			}
		}
		for _, n := range c.Nodes() {
			uses(0)
			c.RestartWith(n, next)
		}
		uses(2)
		want(t, c.Node(0).Command, 1)
		c.Restart(c.JoinWith(held)) // it keeps its own Config
		uses(1)
	})
}

func TestClientsReachSimulatedNodes(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 3, ringcore.Config{}, func(t *testing.T, c *ringcoretest.Cluster) {
		if err := c.Client(client.Config{}).Put(t.Context(), "default", []byte("k"), []byte("v"), client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		leader := c.LeaderIn("kv", "default", "k")
		if x, err := leader.Admin().Explain(t.Context(), "default", []byte("k")); err != nil || x.Leader != leader.Info().Name {
			t.Errorf("LeaderIn is %s, the cluster says %s: %v", leader.Info().Name, x.Leader, err)
		}
		r := redis.NewClient(&redis.Options{Addr: leader.Info().RESPAddr, Dialer: c.Dial})
		defer r.Close()
		if got, err := r.Get(t.Context(), "k").Result(); got != "v" {
			t.Errorf("RESP: %q, %v", got, err)
		}
		resp, err := c.HTTPClient().Get("http://" + leader.Info().HTTPAddr + "/v1/kv/default/k")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if got, err := io.ReadAll(resp.Body); string(got) != "v" {
			t.Errorf("HTTP: %q, %v", got, err)
		}
	})
}

func TestCountsSurviveRandomFaults(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	ringcoretest.Simulate(t, 3, counters("disk"), func(t *testing.T, c *ringcoretest.Cluster) {
		cl, before := c.Client(client.Config{}), c.Nodes()
		var acked, failed uint64
		stop := c.Repeat(100*time.Millisecond, func() {
			if _, err := cl.Command(t.Context(), "counter", client.Call{Key: key.Key}); err != nil {
				failed++
			} else {
				acked++
			}
		})
		c.RandomFaults(30 * time.Second)
		stop()
		if got, err := count(c.Node(0).Query, key); err != nil || got < acked || got > acked+failed || acked == 0 {
			t.Errorf("the count is %d after %d commands and %d failures: %v", got, acked, failed, err)
		}
		if len(c.Nodes()) != len(before) {
			t.Errorf("%d nodes run", len(c.Nodes()))
		}
	})
}

// fatal is a test that keeps the message of Fatalf.
type fatal struct {
	testing.TB
	message string
}

func (f *fatal) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestStartRunsInRealTime(t *testing.T) {
	t.Parallel()
	f := &fatal{TB: t}
	c := ringcoretest.Start(f, 2, counters("disk"))
	cl := c.Client(client.Config{Timeout: time.Minute})
	if _, err := cl.Command(t.Context(), "counter", client.Call{Key: key.Key}); err != nil {
		t.Fatal(err)
	}
	if info := c.RestartWith(c.Node(0), counters("disk")).Info(); info.Name != "n1" || !strings.HasPrefix(info.Addr, "127.0.0.1:") || info.HTTPAddr != "" {
		t.Errorf("after a restart: %+v", info)
	}
	ringcoretest.Eventually(t, "the count is kept", func() error { return expect(c.Node(1).Query, key, 1) })

	for advice, misuse := range map[string]func(){
		"Cluster.Kill needs simulated machines: use ringcoretest.Simulate": func() { c.Kill(c.Node(0)) },
		"the number of running nodes is 2":                                 func() { c.Node(2) },
		"needs a pause":                                                    func() { c.Repeat(0, func() {}) },
	} {
		var wg sync.WaitGroup
		wg.Go(misuse)
		if wg.Wait(); !strings.Contains(f.message, advice) {
			t.Errorf("the test fails with %q, want %q", f.message, advice)
		}
	}
}

func TestExample(t *testing.T) {
	t.Parallel()
	writeOutlivesItsLeader(t)
}
