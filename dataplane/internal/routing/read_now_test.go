package routing

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// What this node is to answer of a read it answers here and now, and asks nobody else if that is all.
func TestReadNow(t *testing.T) {
	for _, x := range []struct {
		name   string
		list   []string
		at     ring.NodeID
		r, pr  wire.Quorum
		broken bool
		atOnce int32
		frames int
	}{
		{name: "a replica", list: []string{"a", "b", "c"}, at: "a", r: 1, atOnce: 1},
		{name: "a replica that is not the owner", list: []string{"a", "b", "c"}, at: "c", r: 1, pr: 1, atOnce: 1},
		{name: "the only one", list: []string{"a"}, at: "a", atOnce: 1},
		{name: "all of one", list: []string{"a", "b*"}, at: "a", r: wire.QuorumAll, atOnce: 1},
		{name: "two are to answer", list: []string{"a", "b", "c"}, at: "a", atOnce: 1, frames: 1},
		{name: "two slots are to answer", list: []string{"a", "b", "c"}, at: "a", r: 1, pr: 2, atOnce: 1, frames: 1},
		{name: "it is catching up", list: []string{"a*", "b", "c"}, at: "a", r: 1, frames: 1},
		{name: "it has none", list: []string{"b", "c"}, at: "a", r: 1, frames: 1},
		{name: "its records are damaged", list: []string{"a", "b", "c"}, at: "a", r: 1, broken: true, atOnce: 2, frames: 1},
	} {
		t.Run(x.name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				c := newFakeCluster(t, 3, abc(x.list...), "a", "b", "c")
				for _, n := range c.nodes {
					n.put(partitionOf("k"), "k", "value", 1, false)
				}
				at := c.nodes[x.at]
				at.local.broken.Store(x.broken)
				if got, err := c.query(x.at, want(x.r), wantPrimary(x.pr)); got != "value" || err != nil {
					t.Errorf("%q, %v", got, err)
				}
				if n, frames := at.local.atOnce.Load(), c.frames(string(x.at)+">"); n != x.atOnce || frames != x.frames {
					t.Errorf("%d reads were answered at once, and %d others were asked", n, frames)
				}
			})
		})
	}
}

// Of a batch some queries are answered at once and others are not: each gets its own key's value.
func TestQueriesOfBothKinds(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		var calls []wire.Call
		for i, r := range []wire.Quorum{2, 1, 2, 1, 1, 2} {
			key := strings.Repeat("k", 1+i)
			for _, n := range c.nodes {
				n.put(partitionOf(key), key, "value of "+key, 1, false)
			}
			calls = append(calls, wire.Call{Bucket: "b", Key: []byte(key), Body: []byte("get"), Quorum: r})
		}
		c.nodes["a"].router.Queries(t.Context(), testService, calls, func(i int, reply []byte, err error) {
			if it, _, _ := wire.CutItem(reply); err != nil || string(it.Value) != "value of "+string(calls[i].Key) {
				t.Errorf("of %s: %q, %v", calls[i].Key, it.Value, err)
			}
		})
	})
}
