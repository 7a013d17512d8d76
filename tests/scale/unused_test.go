package scale

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/kv"
)

func stateOf(n *node.Node) *metadata.State { return n.Parts().Meta.State() }

func TestUnusedPartitionsMoveWithoutTransfers(t *testing.T) {
	testcluster.Simulate(t, 4, node.Config{Partitions: 1024}, func(t *testing.T, c *testcluster.Cluster) {
		c.Leave(c.Node(0))
		c.Settle()
		if st := stateOf(c.Node(0)); len(st.Ended) > 0 || st.Epoch > 60 {
			t.Errorf("three joins and a leave took %d transfers and %d changes of the metadata", len(st.Ended), st.Epoch)
		}
		files := func() int {
			all, _ := filepath.Glob(filepath.Join(c.Dir(c.Node(0)), "clusters", "*", "vnodes", "kv", "*"))
			return len(all)
		}
		before := files()
		c.Fill(20, "v")
		if c.AwaitApplied(c.Node(0)); before > 0 || files() == 0 {
			t.Errorf("a node has %d files of slots before the first writes, and %d after", before, files())
		}
		c.Kill(c.Node(0))
		c.WantFilled(20, "v")
	})
}

// A cluster that older nodes may still join does not bring a new metadata version into use by itself.
func TestPlacingNeedsANewCluster(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 2, node.Config{Partitions: 128, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		if st := stateOf(c.Node(0)); st.Format >= metadata.PolicyVersion {
			t.Errorf("metadata version %d is in use", st.Format)
		}
	})
}

// Partitions get their first writes while nodes join, and a node loses power while they are placed. No write is lost.
func TestFirstWritesWhilePlacing(t *testing.T) {
	testenv.SlowUnderRace(t)
	for replicas, partitions := range map[int]int{1: 256, 3: 128} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			testcluster.Simulate(t, 1, node.Config{Partitions: partitions, Replicas: replicas}, firstWritesWhilePlacing)
		})
	}
}

func firstWritesWhilePlacing(t *testing.T, c *testcluster.Cluster) {
	random, first := rand.New(rand.NewPCG(c.Seed, 0)), c.Node(0)
	var written []string
	for round := range 2 {
		var joining, writing sync.WaitGroup
		joining.Go(func() { _, _ = c.TryOpen() }) // its seed may be the victim
		for began := time.Now(); stateOf(first).Ring.Policy.Placing == 0; time.Sleep(50 * time.Microsecond) {
			if time.Since(began) > 20*time.Second {
				t.Fatal("no placing has begun")
			}
		}
		joining.Wait()
		nodes, errs := c.Nodes(), make([]error, 12)
		key := func(i int) string { return fmt.Sprint(round, "-", i) }
		for i := range errs {
			through, delay := testcluster.Pick(random, nodes), testcluster.Between(random, time.Microsecond, 5*time.Millisecond)
			writing.Go(func() {
				time.Sleep(delay)
				errs[i] = through.KV().Put(t.Context(), testcluster.Bucket, []byte(key(i)), []byte("v"), kv.Options{})
			})
		}
		if round == 1 {
			time.Sleep(testcluster.Between(random, 100*time.Microsecond, 5*time.Millisecond))
			victim := testcluster.Pick(random, nodes)
			c.Kill(victim)
			c.Restart(victim)
		}
		writing.Wait()
		if err := errors.Join(errs...); err != nil && round == 0 {
			t.Errorf("without a fault: %v", err)
		}
		for i, err := range errs {
			if err == nil {
				written = append(written, key(i))
			}
		}
		c.Settle()
	}
	c.AwaitHealthy()
	if stateOf(c.Node(0)).Ring.Policy.Placed == 0 {
		t.Error("nothing was placed")
	}
	for _, key := range written {
		c.WantGet(key, "v")
	}
}
