package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testenv"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// With memory storage, a node that is restarted has what the others have before it
// counts for a read; a cluster that is restarted as a whole is empty and serves.
func TestMemoryNodeCatchesUp(t *testing.T) {
	dirs := []string{testenv.TempDir(t), testenv.TempDir(t), testenv.TempDir(t)}
	start := func(i int, join ...string) *Node {
		return testNode(t, Config{Name: fmt.Sprint("n", i+1), Dir: dirs[i], Storage: "memory", Join: join, Partitions: 16})
	}
	n1 := start(0)
	n2, n3 := start(1, n1.Info().Addr), start(2, n1.Info().Addr)
	settled(t, n1, n2, n3)
	for i := range 100 {
		mustPut(t, n1, fmt.Sprint("key", i), "value")
	}
	if err := n3.Close(); err != nil {
		t.Fatal(err)
	}
	n3 = start(2, n1.Info().Addr)
	for i := range 100 {
		mustGet(t, n3, fmt.Sprint("key", i), "value")
	}
	// One of the others goes: a majority needs the copies of the restarted node.
	eventually(t, "n3 serves", func() error {
		if n := n3.core.Load().vnodes.CatchingUp(); n > 0 {
			return fmt.Errorf("%d slots are catching up", n)
		}
		return nil
	})
	if groups, _ := n3.core.Load().vnodes.Groups(); len(groups) < 16 || slices.ContainsFunc(groups, func(g host.GroupStatus) bool { return g.Lost }) {
		t.Fatalf("no slot is catching up, but some cannot vote: %+v", groups)
	}
	if err := n2.Close(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n1 reaches n3", func() error {
		_, err := n1.KV().Get(t.Context(), "default", []byte("key0"), kv.Options{})
		return err
	})
	for i := range 100 {
		mustGet(t, n1, fmt.Sprint("key", i), "value")
	}
}

// A replica without its log cannot vote until all others are up. Requests say what they wait for.
func TestMemoryNodeWaitsForAllReplicas(t *testing.T) {
	t.Parallel()
	c := &lossCluster{t: t, nodes: threeNodes(t, Config{Partitions: 8, Storage: "memory"})}
	c.write(0, 3)
	c.stop(1, 2)
	c.start(2, 0)
	eventually(t, "the error names the cause", func() error {
		_, err := c.nodes[0].KV().Get(t.Context(), "default", loadKey(rand.N(lossKeys)), kv.Options{Timeout: time.Second})
		if text := fmt.Sprint(err); !strings.Contains(text, "no leader") && !strings.Contains(text, "no majority") {
			return fmt.Errorf("it is %s", text)
		}
		return nil
	})
	c.start(1, 0)
	eventually(t, "both catch up", func() error {
		if n := c.metric(1, "slots_catching_up") + c.metric(2, "slots_catching_up"); n > 0 {
			return fmt.Errorf("%d slots have not", n)
		}
		return nil
	})
	c.stop(0)
	c.read(1)
}
