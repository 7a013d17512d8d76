package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes"
)

// A chain of messages and slow tasks goes from key to key. Each hop leaves a timer that is due much later.
func TestAwaitIdleOutlastsAChain(t *testing.T) {
	const hops = 6
	hop := typed.Command[int, int]{Service: "chain", Name: "hop"}
	pass := typed.Command[int, int]{Service: "chain", Name: "pass"}
	work := typed.Task[int, int]{Service: "chain", Name: "work", Then: pass}
	chain := typed.Service("chain",
		hop.By(func(tx *vnodes.Tx, left int) (int, error) {
			if left == 0 {
				return 0, nil
			}
			return 0, errors.Join(work.Start(tx, left), hop.At(tx, "later", tx.Now().Add(time.Hour), 0))
		}),
		work.By(func(_ context.Context, _ typed.Run, left int) (int, error) {
			time.Sleep(3 * time.Second)
			return left - 1, nil
		}),
		pass.By(func(tx *vnodes.Tx, left int) (int, error) { return 0, hop.Send(tx, testcluster.Key(left), left) }),
	)
	testcluster.Simulate(t, 3, node.Config{Services: []vnodes.Service{chain}, Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		_, err := hop.Do(t.Context(), c.Node(0), "first", hops)
		c.Must(err)
		if got := c.Pending("chain"); got.Timers != hops || got.Messages+got.Tasks != 0 {
			t.Errorf("pending: %+v, want only %d timers", got, hops)
		}
	})
}

func TestIDsFollowTheSeed(t *testing.T) {
	idsOf := func(seed uint64) (ids string) {
		testcluster.Simulation{Seed: seed}.Run(t, 2, node.Config{Partitions: 8}, func(_ *testing.T, c *testcluster.Cluster) {
			ids = fmt.Sprintln(c.Node(0).Parts().Meta.State().ClusterID, c.Node(0).Info().ID, c.Node(1).Info().ID)
		})
		return ids
	}
	first := idsOf(7)
	if again := idsOf(7); again != first {
		t.Errorf("one seed gives the IDs %s and %s", first, again)
	}
	if idsOf(8) == first {
		t.Errorf("two seeds give the IDs %s", first)
	}
}
