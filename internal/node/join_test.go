package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
)

// TestStagedJoinerMissesTheCommit: a node dies before it hears that its join is staged, and the plan is committed
// while it is away. It asks again, and is the member that the others take it for.
func TestStagedJoinerMissesTheCommit(t *testing.T) {
	n1 := testNode(t, Config{Name: "n1", Partitions: 8})
	n2 := testNode(t, Config{Name: "n2", Dir: t.TempDir()})
	own := n2.core.Load().clusterID
	member := n2.self()
	if err := n2.Close(); err != nil {
		t.Fatal(err)
	}
	n2.id.Join = &joinIntent{Seeds: []string{n1.Info().Addr}, Staged: true}
	if err := n2.dir.save(n2.id); err != nil {
		t.Fatal(err)
	}
	meta := n1.core.Load().meta
	if _, err := meta.Admit(t.Context(), metadata.JoinRequest{Member: member, Staged: true}); err != nil {
		t.Fatal(err)
	}
	if err := meta.Propose(t.Context(), metadata.CommitPlan(meta.State().PlanHash())); err != nil {
		t.Fatal(err)
	}
	n2 = testNode(t, Config{Name: "n2", Dir: n2.cfg.Dir})
	settled(t, n1, n2)
	if c := n2.core.Load(); c.clusterID != n1.core.Load().clusterID || owned(n1)["n2"] == 0 {
		t.Errorf("n2 is in cluster %s, and owns %d partitions of %s", c.clusterID, owned(n1)["n2"], n1.core.Load().clusterID)
	}
	eventually(t, "n2 has nothing to go back to", func() error {
		if _, err := os.Stat(n2.dir.cluster(own)); !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("its former cluster's folder is there: %w", err)
		}
		return nil
	})
}

// TestJoinsInAChain: a node is told to join while another joins it. Either is refused, or waits, but none is left
// in a cluster that has lost its only voter.
func TestJoinsInAChain(t *testing.T) {
	for round := range 16 {
		n1 := testNode(t, Config{Name: fmt.Sprint("n1-", round), Partitions: 8})
		n2 := testNode(t, Config{Name: fmt.Sprint("n2-", round), Partitions: 8})
		n3 := testNode(t, Config{Name: fmt.Sprint("n3-", round), Partitions: 8})
		var joins sync.WaitGroup
		joins.Go(func() { t.Log("n3:", n3.Join(t.Context(), n2.Info().Addr, false)) })
		joins.Go(func() {
			pause(t.Context(), rand.N(12*time.Millisecond)) // a random moment, not a wait for something
			t.Log("n2:", n2.Join(t.Context(), n1.Info().Addr, false))
		})
		joins.Wait()
		for _, n := range []*Node{n2, n3} {
			eventually(t, n.cfg.Name+" is in a cluster that has a leader", func() error {
				c, err := n.serving()
				if err == nil {
					err = c.meta.Propose(t.Context(), metadata.Bucket("b", wire.BucketChange{Siblings: new(round%2 == 0)}))
				}
				return err
			})
		}
		for _, n := range []*Node{n3, n2, n1} {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
