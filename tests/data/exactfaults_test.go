package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// failover is the most that a failed node may delay a request.
const failover = 2 * time.Second

func setCommitTime(c *cluster, d time.Duration, nodes ...*node.Node) {
	for _, n := range nodes {
		c.Machine(n).SetDisk(func(disk *sim.Disk) { disk.CommitTime = d })
	}
}

// counter is a key that one caller increments. Its value lies from least to most.
type counter struct {
	key         []byte
	least, most int64
}

// increment adds one, and returns an error if the sum is impossible. A failure may or may not count.
func (k *counter) increment(ctx context.Context, cl *client.Client) (failure, wrong error) {
	sum, err := cl.Increment(ctx, "default", k.key, 1, client.WriteOptions{})
	if k.most++; err != nil {
		return err, nil
	}
	if sum <= k.least || sum > k.most {
		return nil, fmt.Errorf("%s counts %d, want %d to %d", k.key, sum, k.least+1, k.most)
	}
	k.least, k.most = sum, sum
	return nil, nil
}

// Power fails at each moment of a commit, again and again. No acknowledged increment is lost, and none counts twice.
// While a majority has power, none fails or waits longer than a failover.
func TestPowerFailureInMidCommit(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	const commit = 10 * time.Millisecond
	for name, victims := range map[string]func(*cluster) []*node.Node{
		"leader":              func(c *cluster) []*node.Node { return []*node.Node{c.Leader("{a}")} },
		"follower":            func(c *cluster) []*node.Node { return c.Others(c.Leader("{a}"))[:1] },
		"leader and follower": func(c *cluster) []*node.Node { return c.Others(c.Others(c.Leader("{a}"))[0]) },
		"all":                 (*cluster).Nodes,
	} {
		subStory(t, name, 3, node.Config{}, func(t *testing.T, c *cluster) {
			setCommitTime(c, commit, c.Nodes()...)
			cl, counters := c.Client(client.Config{}), make([]counter, 8)
			for i := range counters {
				counters[i].key = fmt.Append(nil, "{a}", i) // all in one partition
			}
			count := func(i int, mayFail bool) {
				time.Sleep(time.Duration(i) * commit / 4) // some share a commit, and some wait for the next
				began := time.Now()
				failure, wrong := counters[i].increment(t.Context(), cl)
				if took := time.Since(began); wrong != nil || !mayFail && (failure != nil || took > failover) {
					t.Errorf("increment after %v: %v", took, errors.Join(failure, wrong))
				}
			}
			for moment := commit / 2; moment <= 3*commit; moment += commit / 2 {
				off := victims(c)
				var callers sync.WaitGroup
				for i := range counters {
					callers.Go(func() { count(i, len(off) > 1) })
				}
				time.Sleep(moment)
				for _, n := range off {
					c.Kill(n)
				}
				time.Sleep(failover)
				for _, n := range off {
					c.Restart(n)
				}
				callers.Wait()
				c.AwaitHealthy()
				for i := range counters {
					count(i, false)
				}
			}
			time.Sleep(time.Second)
			for _, n := range c.Nodes() {
				for _, k := range counters {
					noError(t, hasValues(t.Context(), n, "default", string(k.key), ownCopy, fmt.Sprint(k.least)))
				}
			}
		})
	}
}

// The followers are a majority without the leader's disk. What they acknowledge outlives its power failure.
func TestLeaderWithABadDisk(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, fault := range map[string]func(*sim.Disk){
		"hung": func(d *sim.Disk) { d.Hung = true },
		"slow": func(d *sim.Disk) { d.CommitTime = 5 * time.Second },
	} {
		subStory(t, name, 3, node.Config{}, func(t *testing.T, c *cluster) {
			c.Put("k", "0")
			leader := c.Leader("k")
			healthy := c.Others(leader)
			c.Machine(leader).SetDisk(fault)
			for i := range 20 {
				began := time.Now()
				c.PutAt(healthy[i%2], "k", fmt.Sprint(i))
				c.WantGet("k", fmt.Sprint(i), healthy...)
				if took := time.Since(began); took > failover {
					t.Errorf("round %d took %v", i, took)
				}
				time.Sleep(500 * time.Millisecond)
			}
			c.Kill(leader)
			c.Heal()
			c.Restart(leader)
			c.Kill(healthy[0])
			c.WantGet("k", "19")
		})
	}
}

// A paused leader answers reads by its lease. That ends before a successor acknowledges a write, even if the
// old leader's wall clock is set back.
func TestLeaseOfAPausedLeaderEndsInTime(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		c.Put("k", "old")
		leader := c.Leader("k")
		c.WantGet("k", "old", leader)
		c.Pause(leader)
		c.Machine(leader).SetClock(-time.Hour)
		c.WantGet("k", "old", leader)
		began := time.Now()
		c.PutAt(c.Others(leader)[0], "k", "new")
		if took := time.Since(began); took > failover {
			t.Errorf("the write took %v", took)
		}
		if got, err := values(t.Context(), leader, "default", "k", kv.Options{}); err == nil {
			t.Errorf("the deposed leader answers %q", got)
		}
		c.Resume(leader)
		testcluster.Within(t, failover, "it serves again", func() error {
			got, err := values(t.Context(), leader, "default", "k", kv.Options{})
			if err == nil && !slices.Equal(got, []string{"new"}) {
				t.Errorf("the resumed leader answers %q", got)
			}
			return err
		})
	})
}

// Partitions elect their first leader when they are first used. The replica that would be preferred cannot save a vote.
func TestElectionBesideABadDisk(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, fault := range map[string]func(*sim.Disk){
		"hung":         func(d *sim.Disk) { d.Hung = true },
		"no byte free": func(d *sim.Disk) { d.Free = 0 },
	} {
		for _, at := range []string{"n1", "n3"} {
			subStory(t, name+", asked at "+at, 3, node.Config{}, func(t *testing.T, c *cluster) {
				c.Machine(c.Named("n3")).SetDisk(fault)
				time.Sleep(time.Second)
				testcluster.ForEach(t, 16, func(p int) error {
					n := c.Named(at)
					return n.KV().Put(t.Context(), "default", keyIn(n, "default", ring.Partition(p%8)), nil, kv.Options{Timeout: failover})
				})
			})
		}
	}
}
