package slot_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
)

// coverKeys reads partition p of the node behind after, and calls each for every key.
func coverKeys(n *hosttest.Node, p ring.Partition, owner string, after []byte, each func(key string) error) error {
	r := n.World.Ring()
	c := &wire.CoverCall{
		Service: wire.ServiceID("kv"), Partition: uint16(p), Gen: uint64(r.Gen(p)), Epoch: uint64(r.Epoch),
		For: owner, After: after,
	}
	return n.Cover(context.Background(), c, func(it *wire.Item) error { return each(string(it.Key)) })
}

func sortedKeys(p ring.Partition, count int) []string {
	keys := hosttest.KeysIn(p, count)
	slices.Sort(keys)
	return keys
}

// A coverage query sees all records in order, tombstones too, and stops when its
// receiver does.
func TestCover(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1)
		const p, records = 3, 50
		n := w.Node(1)
		n.Fill(p, records)
		n.Command(hosttest.KeyIn(p, 0), "del")
		var got []string
		if err := coverKeys(n, p, "", nil, func(key string) error { got = append(got, key); return nil }); err != nil {
			t.Fatal(err)
		}
		want := sortedKeys(p, records)
		if !slices.Equal(got, want) {
			t.Errorf("%d keys of %d", len(got), records)
		}
		enough := wire.Errorf(wire.Deadline, "enough")
		err := coverKeys(n, p, "", []byte(want[9]), func(key string) error {
			if key != want[10] {
				t.Errorf("behind %s comes %s", want[9], key)
			}
			return enough
		})
		if !errors.Is(err, enough) {
			t.Errorf("%v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		c := &wire.CoverCall{Service: wire.ServiceID("kv"), Partition: p, Gen: 1, Epoch: 1}
		if err := n.Cover(ctx, c, func(*wire.Item) error { t.Error("an item"); return nil }); err == nil {
			t.Error("no error although the caller has gone")
		}
	})
}

// The errors of a coverage call that a vnode cannot answer.
func TestCoverRefused(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
			n.Services = append(n.Services, vnodes.Service{Name: "plain", New: func(ring.Partition) vnodes.Vnode { return hosttest.Plain{} }})
		})
		const p = 3
		w.Node(1).Fill(p, 3)
		none := func(*wire.Item) error { t.Error("an item"); return nil }
		for name, c := range map[string]struct {
			node int
			call wire.CoverCall
			want wire.Code
		}{
			"elsewhere":   {2, wire.CoverCall{Service: wire.ServiceID("kv"), Partition: p, Gen: 1}, wire.Moved},
			"service":     {1, wire.CoverCall{Service: 1, Partition: p, Gen: 1}, wire.BadRequest},
			"partition":   {1, wire.CoverCall{Service: wire.ServiceID("kv"), Partition: hosttest.Q, Gen: 1}, wire.BadRequest},
			"no coverage": {1, wire.CoverCall{Service: wire.ServiceID("plain"), Partition: p, Gen: 1}, wire.BadRequest},
			"newer gen":   {1, wire.CoverCall{Service: wire.ServiceID("kv"), Partition: p, Gen: 7, Epoch: 99}, wire.Behind},
		} {
			if err := w.Node(c.node).Host.Load().Cover(t.Context(), &c.call, none); env.AsError(err).Code != c.want {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		}
		if err := coverKeys(w.Node(2), p, string(hosttest.NodeID(1)), nil, func(string) error { t.Error("an item"); return nil }); env.AsError(err).Code != wire.Moved {
			t.Errorf("hints that are not there: %v", err)
		}
		w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate {
			if err := coverKeys(w.Node(1), p, "", nil, func(string) error { t.Error("an item"); return nil }); env.AsError(err).Code != wire.Unavailable {
				t.Errorf("while the switch is on: %v", err)
			}
			return hosttest.Applied
		})
		w.Do(hosttest.Move(p, 0, 1, 2))
	})
}

// The partition moves in the middle of a query: the source says so at the end of
// what it had, and the target goes on behind the last key.
func TestCoverResumes(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p, records = 3, 600 // more than a chunk
		w.Node(1).Fill(p, records)
		var got []string
		err := coverKeys(w.Node(1), p, "", nil, func(key string) error {
			if got = append(got, key); len(got) == 200 {
				w.Do(hosttest.Move(p, 0, 1, 2))
			}
			return nil
		})
		if env.AsError(err).Code != wire.Moved || env.AsError(err).Epoch != uint64(w.Ring().Epoch) {
			t.Fatalf("%v, epoch %d", err, env.AsError(err).Epoch)
		}
		if err := coverKeys(w.Node(2), p, "", []byte(got[len(got)-1]), func(key string) error {
			got = append(got, key)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got, sortedKeys(p, records)) {
			t.Errorf("%d keys of %d", len(got), records)
		}
	})
}

// The part that a fallback keeps; and when it is delivered and dropped in the middle
// of a query, the query does not pass for complete.
func TestCoverOfHints(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1)
		const p, records = 3, 600
		w.Node(1).Stop()
		for i := range records {
			w.Node(2).MustHint(hosttest.KeyIn(p, i), fmt.Sprint(i), 1)
		}
		seen := 0
		if err := coverKeys(w.Node(2), p, string(hosttest.NodeID(1)), nil, func(string) error { seen++; return nil }); err != nil || seen != records {
			t.Errorf("%d of %d, %v", seen, records, err)
		}
		seen = 0
		err := coverKeys(w.Node(2), p, string(hosttest.NodeID(1)), nil, func(string) error {
			if seen++; seen == 10 {
				w.Node(1).Start()
				w.Settled()
			}
			return nil
		})
		if env.AsError(err).Code != wire.Moved || seen == records {
			t.Errorf("%d of %d, %v", seen, records, err)
		}
	})
}
