package slot_test

import (
	"bytes"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// restoreAt sends records of a backup to the vnode of at.
func restoreAt(n *hosttest.Node, at string, writes ...storage.Write) hosttest.Answer {
	r := hosttest.Request(wire.OpCommand, n.World.Ring(), "kv", at, "")
	r.Call.Flags, r.Call.Body = wire.CallRestore, storage.AppendWrites(nil, writes)
	return n.Ask(r)
}

// Records of a backup are stored under new stamps, above their own and what is there.
func TestRestoreStampsAnew(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		now := time.Now() // the clock stands still, so that a stamp too far ahead stays so
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.Services[0].New = func(ring.Partition) vnodes.Vnode { return hosttest.Pairs{} }
			n.Tune = func(c *env.Config) { c.Now = func() time.Time { return now } }
		})
		n := w.Node(1)
		const p = 3
		at := hosttest.KeyIn(p, 0)
		n.Command(at, "set old b")
		old := func(key string, time uint64) storage.Write {
			return storage.Write{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: time, Node: 9, ID: 9}, Value: []byte("restored")}}
		}
		future := clock.Time(n.Host.Load().Env.Now()) + clock.Span(clock.MaxAhead)/2
		if got := restoreAt(n, at, old("a", 7), old("b", 8), old("c", future)); got.Code != wire.OK {
			t.Fatal(got)
		}
		leaves := storage.AllLeaves()
		got, err := n.Fold(p, host.FoldRecords(&leaves, nil), func(it *wire.Item) {
			if it.Stamp.Time < future && string(it.Key) == "c" || it.Stamp.Time < 1<<32 || it.Stamp.Node == 9 {
				t.Errorf("%s has stamp %v", it.Key, it.Stamp)
			}
		})
		if want := map[string]string{"a": "restored", "b": "restored", "c": "restored"}; err != nil || !maps.Equal(got, want) {
			t.Errorf("%v, %v", got, err)
		}
		for name, c := range map[string]struct {
			writes []storage.Write
			code   wire.Code
		}{
			"another time": {[]storage.Write{old("d", future+clock.Span(clock.MaxAhead))}, wire.ClockAhead},
			"order":        {[]storage.Write{old("e", 1), old("d", 1)}, wire.BadRequest},
		} {
			if got := restoreAt(n, at, c.writes...); got.Code != c.code {
				t.Errorf("%s: %v, want %v", name, got, c.code)
			}
		}
		w.Node(1).Restart()
		if got, err := n.Fold(p, host.FoldRecords(&leaves, nil), nil); err != nil || len(got) != 3 {
			t.Errorf("after a restart: %v, %v", got, err)
		}
	})
}

// Only an exact service can set a key back whole, so only there may a restore delete.
func TestRestoreRefusesDeletionInMergingService(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.Services[0].New = func(ring.Partition) vnodes.Vnode { return &longerValue{} }
		})
		deletion := storage.Write{Key: []byte("d"), Record: vnodes.Record{Flags: vnodes.FlagTombstone}}
		if got := restoreAt(w.Node(1), "d", deletion); got.Code != wire.BadRequest {
			t.Errorf("%v, want %v", got, wire.BadRequest)
		}
	})
}

type placing struct{ hosttest.Pairs }

func (placing) Place(key []byte) (string, []byte) {
	bucket, rest, _ := bytes.Cut(key, []byte("/"))
	return string(bucket), rest
}

// A record finds the partition that its key belongs to in a ring of any size; if it lies
// elsewhere, only in a ring of the same one.
func TestPlace(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.Services = append(n.Services, vnodes.Service{Name: "placing", N: 1, New: func(ring.Partition) vnodes.Vnode { return placing{} }})
		})
		m := w.Node(1).Host.Load()
		for i := range 200 {
			key := fmt.Appendf(nil, "key%d", i)
			inBucket, plainly := ring.HashKey("b", key), ring.HashKey("", key)
			for _, q := range []int{8, 16, 64, 128, 4096} {
				if p, err := m.Place("placing", append([]byte("b/"), key...), ring.Locate(inBucket, 64), 64, q); err != nil || p != ring.Locate(inBucket, q) {
					t.Fatalf("placing: %d in a ring of %d: %v", p, q, err)
				}
				if p, err := m.Place("kv", key, ring.Locate(plainly, 64), 64, q); err != nil || p != ring.Locate(plainly, q) {
					t.Fatalf("%d in a ring of %d: %v", p, q, err)
				}
				_, err := m.Place("kv", key, (ring.Locate(plainly, 64)+1)%64, 64, q)
				if refused := err != nil; refused != (q != 64) {
					t.Fatalf("a record that lies elsewhere, in a ring of %d: %v", q, err)
				}
			}
		}
		if _, err := m.Place("nobody", []byte("k"), 0, 64, 64); env.AsError(err).Code != wire.NotFound {
			t.Errorf("%v", err)
		}
	})
}
