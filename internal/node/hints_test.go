package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// The tutorial's hinted handoff example: the owner of some keys dies, they are
// written again, read, and the owner returns.
func TestWritesForADeadNodeReachItWhenItReturns(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas", replicas), func(t *testing.T) {
			n1 := testNode(t, Config{Buckets: "quorum", Name: "n1", Replicas: replicas, Partitions: testenv.Size(64, 16)})
			n2 := testNode(t, Config{Name: "n2", Join: []string{n1.Info().Addr}})
			dir := testenv.TempDir(t)
			n3 := testNode(t, Config{Name: "n3", Dir: dir, Join: []string{n1.Info().Addr}})
			settled(t, n1, n2, n3)
			for i := range 100 {
				mustPut(t, n1, fmt.Sprint("key", i), "old")
			}
			if err := n3.Close(); err != nil {
				t.Fatal(err)
			}
			gone := func(key string) bool {
				r := n1.core.Load().meta.Ring()
				return r.Owner(ring.Locate(ring.HashKey("default", []byte(key)), r.Q())) == n3.id.NodeID
			}
			lost := 0
			for i := range 100 {
				key := fmt.Sprint("key", i)
				if replicas == 1 && gone(key) && lost < 5 {
					lost++
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					_, err := n1.KV().Get(ctx, "default", []byte(key), kv.Options{})
					cancel()
					if !errors.Is(err, &wire.Error{Code: wire.Unavailable}) {
						t.Fatalf("get %s, whose only holder is down: %v", key, err)
					}
				}
				mustPut(t, n2, key, "new")
				mustGet(t, n1, key, "new")
			}
			if replicas == 1 && lost == 0 {
				t.Fatal("n3 owned no key")
			}
			n3 = testNode(t, Config{Name: "n3", Dir: dir, Join: []string{n1.Info().Addr}})
			for _, n := range []*Node{n1, n2, n3} {
				for i := range 100 {
					mustGet(t, n, fmt.Sprint("key", i), "new")
				}
			}
			for _, n := range []*Node{n1, n2} {
				eventually(t, n.cfg.Name+" has delivered its hints", func() error {
					if held := n.core.Load().vnodes.Holding(); held > 0 {
						return fmt.Errorf("%d hint stores", held)
					}
					return nil
				})
			}
			if replicas == 1 {
				return
			}
			// With a read of one replica, the returned node's own copies are seen.
			for i := range 100 {
				key := fmt.Sprint("key", i)
				obj, err := n3.KV().Get(t.Context(), "default", []byte(key), kv.Options{R: 1})
				if err != nil || string(obj.Value) != "new" {
					t.Fatalf("own copy of %s: %q, %v", key, obj.Value, err)
				}
			}
		})
	}
}

// What is kept for a node that is down shows in the status, on its way to it in the transfers
// too, and in neither when it has come.
func TestHintsShowUntilTheyHaveCome(t *testing.T) {
	n1 := Config{Name: "n1", Dir: testenv.TempDir(t), Replicas: 1, Partitions: 16, HintBytes: 1} // the first chunk goes, the next in a minute
	n2 := Config{Name: "n2", Dir: testenv.TempDir(t)}
	holder := testNode(t, n1)
	n2.Join = []string{holder.Info().Addr}
	owner := testNode(t, n2)
	settled(t, holder, owner)
	if err := owner.Close(); err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		mustPut(t, holder, fmt.Sprint("key", i), "v")
	}
	shown := func(at *Node) (held int64, coming int) {
		s, err := at.view.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range s.Hints {
			if h.For == "n2" && slices.Equal(h.Holders, []string{"n1"}) {
				held += h.Records
			}
		}
		for _, x := range s.Transfers.Active {
			if x.Kind == "hinted" && x.From == "n1" && x.To == "n2" {
				coming++
			}
		}
		return held, coming
	}
	if held, coming := shown(holder); held == 0 || coming > 0 {
		t.Errorf("while n2 is down: %d records held, %d transfers", held, coming)
	}
	owner = testNode(t, n2)
	eventually(t, "hints are seen on their way", func() error {
		if held, coming := shown(owner); held == 0 || coming == 0 {
			return fmt.Errorf("%d records held, %d transfers", held, coming)
		}
		return nil
	})
	if err := holder.Close(); err != nil {
		t.Fatal(err)
	}
	n1.HintBytes = 0
	holder = testNode(t, n1)
	eventually(t, "all have come", func() error {
		if held, coming := shown(owner); held > 0 || coming > 0 || holder.core.Load().vnodes.Holding() > 0 {
			return fmt.Errorf("%d records held, %d transfers", held, coming)
		}
		return nil
	})
}

// Fallbacks have acknowledged writes and are down: a list is complete only when they are back.
func TestListMissesWhatAbsentFallbacksKeep(t *testing.T) {
	const keys = 100
	nodes, dirs := make([]*Node, 4), make([]string, 4)
	start := func(i int) {
		c := Config{Buckets: "quorum", Name: fmt.Sprint("n", i+1), Dir: dirs[i]}
		if i > 0 {
			c.Join = []string{nodes[0].Info().Addr}
		}
		nodes[i] = testNode(t, c)
	}
	for i := range nodes {
		dirs[i] = testenv.TempDir(t)
		start(i)
	}
	settled(t, nodes...)
	shut := func(i int) {
		if err := nodes[i].Close(); err != nil {
			t.Fatal(err)
		}
	}
	shut(2)
	inTurn(t, keys, func(i int) error {
		return nodes[0].KV().Put(t.Context(), "listed", loadKey(i), []byte("v"), kv.Options{W: wire.QuorumAll, Sloppy: true, Timeout: 30 * time.Second})
	})
	shut(3)
	start(2)
	cover, err := nodes[0].KV().Keys(t.Context(), "listed", kv.Options{}, func(*kv.Entry) error { return nil })
	if err != nil || cover.Complete {
		t.Errorf("n4 has acknowledged writes for n3, and is down: %+v, %v", cover, err)
	}
	for _, p := range cover.Missing {
		if err := nodes[0].view.Export(t.Context(), int(p), "", func([]byte) error { return nil }); err == nil {
			t.Fatalf("partition %d is missing from the list, yet exports and backups take it as whole", p)
		}
	}
	start(3)
	eventually(t, "the list is whole", func() error {
		if why := listed(nodes[0], "listed", keys); why != "" {
			return errors.New(why)
		}
		return nil
	})
}
