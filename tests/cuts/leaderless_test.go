package cuts

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Both sides of a network partition write a key with siblings, and a Merger's record. The only replica on one side
// dies, and the others have no room for its fallback's hints. A round has the writes of both sides, merged, also if the
// fallback has restarted and lost its tails.
func TestRoundMergesHints(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Run("in tails", func(t *testing.T) { roundMergesHints(t, false) })
	t.Run("only on disk", func(t *testing.T) { roundMergesHints(t, true) })
}

func roundMergesHints(t *testing.T, restart bool) {
	cfg := bankConfig(3, nil)
	cfg.Services = append(cfg.Services, testcluster.Service("sets", 0, testcluster.Set{}))
	testcluster.Simulate(t, 4, cfg, func(t *testing.T, c *testcluster.Cluster) {
		const carts = "carts"
		if res, body := c.Request(c.Node(0), "PUT", "/v1/buckets/"+carts, `{"exact":false,"siblings":true}`); res.StatusCode != 200 {
			t.Fatal(body)
		}
		c.Settle()
		m, key, r := beginMirror(t, c), []byte("k"), c.Node(0).Parts().Meta.Ring()
		var replicas []*node.Node
		for _, x := range r.Replicas(r.Locate(carts, key), 3) {
			replicas = append(replicas, c.Nodes()[slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.Parts().Self.ID == x.Node })])
		}
		fallback := c.Others(replicas...)[0]

		c.Isolate(replicas[0], fallback)
		time.Sleep(5 * time.Second)
		for i, value := range []string{"a", "b"} {
			c.Must(replicas[i].KV().Put(t.Context(), carts, key, []byte(value), kv.Options{Sloppy: true}))
			_, err := replicas[i].Command(t.Context(), "sets", ringcore.Call{Bucket: carts, Key: key, Body: []byte(value), Flags: wire.CallSloppy})
			c.Must(err)
		}
		c.Kill(replicas[0])
		c.FillDisk(replicas[1])
		c.FillDisk(replicas[2])
		time.Sleep(2 * time.Second) // until they have noticed
		if restart {
			fallback = c.Restart(killed(c, fallback))
		}
		c.SetLink(fallback, replicas[1], sim.Link{})
		c.SetLink(replicas[1], fallback, sim.Link{})
		time.Sleep(3 * time.Second)

		stream, err := ask(replicas[1], &rounds.Request{After: m.cursor})
		c.Must(err)
		var got []string
		round, err := rounds.Read(stream, nil, func(service string, _ int, it *wire.Item) error {
			if service != codec.Service {
				got = append(got, string(it.Value))
				return nil
			}
			o, err := (&codec.Stored{Stamp: it.Stamp, Value: it.Value}).Object()
			for _, e := range o.Values() {
				got = append(got, string(e.Value))
			}
			return err
		})
		c.Must(err)
		if slices.Sort(got); restart { // the tails repeat some of the records that are read
			got = slices.Compact(got)
		}
		if !slices.Equal(got, []string{"a", "ab", "b"}) {
			t.Errorf("the round has %q, want the siblings a and b, and the set ab", got)
		}
		m.cursor = round.Cursor
		if next, err := m.tryRound(replicas[1]); err != nil || next.Records != 0 {
			t.Errorf("the next round has %d records, %v", next.Records, err)
		}
	})
}
