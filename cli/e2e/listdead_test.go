package e2e

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// wantListed lists storyKeys at every running node. Each key of a partition with a running owner is there once,
// and the other partitions are named. It returns those.
func (rc operator) wantListed(view admin.RingView) (missing []int) {
	rc.t.Helper()
	for p, owners := range view.Owners {
		if !slices.ContainsFunc(owners, func(name string) bool { return rc.c.Named(name) != nil }) {
			missing = append(missing, p)
		}
	}
	var want []string
	for i := range storyKeys {
		key := testcluster.Key(i)
		if !slices.Contains(missing, int(ring.Locate(ring.HashKey(codec.DefaultBucket, []byte(key)), view.Partitions))) {
			want = append(want, key)
		}
	}
	slices.Sort(want)
	for _, n := range rc.c.Nodes() {
		if got, gaps := rc.at(n).list("keys"); !slices.Equal(got, want) || !slices.Equal(gaps, missing) {
			rc.t.Errorf("%s lists %d keys without partitions %v, want %d without %v", n.Name(), len(got), gaps, len(want), missing)
		}
	}
	return missing
}

// list runs kv keys or kv values, and returns the items and the missing partitions, both sorted. The command must
// fail, and say so, exactly if any are missing.
func (rc operator) list(what string) (items []string, missing []int) {
	rc.t.Helper()
	out, stderr, code := rc.run("kv", what, "-o", "json")
	var l struct {
		Complete bool
		Missing  []int
		Items    []struct{ Items []string }
	}
	err := json.Unmarshal([]byte(out), &l)
	if err != nil || l.Complete != (len(l.Missing) == 0) || l.Complete != (code == base.ExitOK) || l.Complete == strings.Contains(stderr, "are missing") {
		rc.t.Fatalf("kv %s at %s: exit %d, %v: %s%s", what, rc.addr(), code, err, out, stderr)
	}
	for _, part := range l.Items {
		items = append(items, part.Items...)
	}
	slices.Sort(items)
	slices.Sort(l.Missing)
	return items, l.Missing
}

func TestListWithDeadNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 5, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Fill(storyKeys, "v")
		view := rc.ring()
		c.Crash(c.Node(1))
		if missing := rc.wantListed(view); len(missing) > 0 {
			t.Errorf("partitions %v have no running owner", missing)
		}
	})
}

// Both owners of a partition are dead: the list says what is missing, and is whole again when they are back.
func TestListNamesMissingPartitions(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 5, node.Config{Replicas: 2}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Fill(storyKeys, "v")
		view := rc.ring()
		rc.wantListed(view)
		a, b := c.Named(view.Owners[0][0]), c.Named(view.Owners[0][1])
		c.Crash(a)
		c.Crash(b)
		if missing := rc.wantListed(view); !slices.Contains(missing, 0) {
			t.Errorf("only partitions %v are missing", missing)
		}
		startAll(c, a, b)
		c.Settle()
		rc.wantListed(view)
	})
}
