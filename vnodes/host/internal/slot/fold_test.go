package slot_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"strings"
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
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// pairs is a vnode whose commands write several records at once: "set v k1 k2 …", and
// "del k1 …".
type pairs struct{}

func (pairs) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	words := strings.Fields(string(cmd))
	for _, key := range words[1:] {
		switch {
		case words[0] == "del":
			tx.Delete([]byte(key))
		case key != words[1]:
			tx.Put([]byte(key), []byte(words[1]))
		}
	}
	return nil, nil
}

// foldedAt is what a fold of node n's copy of p has.
func foldedAt(n *hosttest.Node, p ring.Partition, body []byte, each func(it *wire.Item)) (map[string]string, error) {
	r := n.World.Ring()
	c := &wire.CoverCall{Service: wire.ServiceID("kv"), Partition: uint16(p), Gen: uint64(r.Gen(p)), Epoch: uint64(r.Epoch), Fold: true, Body: body}
	got := make(map[string]string)
	err := coverCall(context.Background(), n, c, func(it *wire.Item) error {
		if each != nil {
			each(it)
		}
		if !it.Deleted {
			got[string(it.Key)] = string(it.Value)
		}
		return nil
	})
	return got, err
}

// A fold sees all records as they were when it began, whatever commands do meanwhile
// before and behind it, and the commands do not wait for it.
func TestFoldReadsASnapshot(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 0, func(ring.Partition) vnodes.Vnode { return pairs{} })
		const p = 3
		at := hosttest.KeyIn(p, 0)
		do := func(format string, args ...any) {
			t.Helper()
			if got := n.Command(at, fmt.Sprintf(format, args...)); got.Code != wire.OK {
				t.Fatal(got)
			}
		}
		all := func() (keys string, want map[string]string) {
			want = make(map[string]string)
			for i := range 1000 { // several chunks
				key := fmt.Sprintf("r%04d", i)
				keys += " " + key
				want[key] = "1"
			}
			return keys, want
		}
		keys, want := all()
		do("set 1%s", keys)
		do("del r0999")
		delete(want, "r0999")
		leaves := storage.AllLeaves()
		seen := 0
		got, err := foldedAt(n, p, host.FoldRecords(&leaves, nil), func(*wire.Item) {
			switch seen++; seen {
			case 1:
				do("set 2%s new r0500x", keys)
			case 300:
				do("set 3 r0000 r0299 r0301 r0700 r0999 zz")
				do("del r0002 r0701")
			}
		})
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%d records, want %d: %v", len(got), len(want), err)
			for key, v := range want {
				if got[key] != v {
					t.Errorf("%s is %q", key, got[key])
					break
				}
			}
		}
		if used := n.Host.Load().Slots.SnapshotBytes().Load(); used != 0 {
			t.Errorf("%d bytes are kept after the fold", used)
		}
		do("set 4 r0001") // nobody looks any more
		if got, err := foldedAt(n, p, host.FoldRecords(&leaves, nil), nil); err != nil || got["r0001"] != "4" || got["r0700"] != "3" || got["zz"] != "3" || got["r0701"] != "" {
			t.Errorf("the next fold: %v, %v", got["r0001"], err)
		}
	})
}

// A fold fails when its snapshot would exceed the memory limit.
func TestSnapshotMemoryIsBounded(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 0, func(ring.Partition) vnodes.Vnode { return pairs{} })
		const p, others = 3, slot.MaxSnapshotBytes - 4<<10 // what other folds keep
		at, keys, value := hosttest.KeyIn(p, 0), "", strings.Repeat("v", 100)
		for i := range 100 {
			keys += fmt.Sprintf(" k%03d", i)
		}
		n.Command(at, "set "+value+keys)
		kept := n.Host.Load().Slots.SnapshotBytes()
		kept.Store(others)
		leaves := storage.AllLeaves()
		seen := 0
		_, err := foldedAt(n, p, host.FoldRecords(&leaves, nil), func(*wire.Item) {
			if seen++; seen == 1 {
				n.Command(at, "set 2"+keys)
			}
		})
		if env.AsError(err).Code != wire.Overload || kept.Load() != others {
			t.Errorf("got %v, and %d bytes are kept", err, kept.Load()-others)
		}
	})
}

// A fold tells in which leaves a copy differs, and gives the records of these alone: with
// them the other has the same.
func TestFoldOfWhatDiffers(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 0, func(ring.Partition) vnodes.Vnode { return pairs{} })
		const p = 3
		at := hosttest.KeyIn(p, 0)
		for i := range 50 {
			n.Command(at, fmt.Sprintf("set 1 k%02d", i))
		}
		leaves := storage.AllLeaves()
		var known storage.Tree
		if _, err := foldedAt(n, p, host.FoldRecords(&leaves, nil), func(it *wire.Item) {
			known.Note(it.Key, &vnodes.Record{Stamp: it.Stamp, Value: it.Value})
		}); err != nil {
			t.Fatal(err)
		}
		differ := func() (s storage.Leaves) {
			t.Helper()
			if _, err := foldedAt(n, p, host.FoldDiffer(&known), func(it *wire.Item) { s, _ = storage.ParseLeaves(it.Value) }); err != nil {
				t.Fatal(err)
			}
			return s
		}
		if s := differ(); !s.Empty() {
			t.Fatalf("nothing has changed, and leaves differ")
		}
		n.Command(at, "set 2 k07")
		n.Command(at, "del k08")
		n.Command(at, "set 1 new")
		leaves = differ()
		for _, key := range []string{"k07", "k08", "new"} {
			if !leaves.Holds([]byte(key)) {
				t.Errorf("the leaf of %s does not differ", key)
			}
		}
		var then storage.Tree
		got, err := foldedAt(n, p, host.FoldRecords(&leaves, &known), func(it *wire.Item) {
			if !it.Deleted {
				then.Note(it.Key, &vnodes.Record{Stamp: it.Stamp, Value: it.Value})
			}
		})
		if err != nil || got["k07"] != "2" || got["new"] != "1" || len(got) > 20 {
			t.Errorf("%v, %v", got, err)
		}
		if known.Take(&then, &leaves); differ() != (storage.Leaves{}) {
			t.Error("with the records that differ it differs still")
		}
		none := storage.Leaves{}
		if _, err := foldedAt(n, p, host.FoldRecords(&none, &known), nil); err != nil {
			t.Errorf("nothing has changed: %v", err)
		}
		n.Command(at, "set 3 k07 k09")
		leaves[storage.LeafOf([]byte("k09"))/8] = 0
		if _, err := foldedAt(n, p, host.FoldRecords(&leaves, &known), func(*wire.Item) { t.Error("an item") }); env.AsError(err).Code != wire.Conflict {
			t.Errorf("a leaf that was not asked for has changed: %v", err)
		}
		for _, body := range [][]byte{nil, {'?'}, {service.FoldRecords, 1}, {service.FoldDiffer, 1}} {
			if _, err := foldedAt(n, p, body, nil); err == nil {
				t.Errorf("body %v was answered", body)
			}
		}
	})
}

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
			n.Services[0].New = func(ring.Partition) vnodes.Vnode { return pairs{} }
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
		got, err := foldedAt(n, p, host.FoldRecords(&leaves, nil), func(it *wire.Item) {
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
			"deleted":      {[]storage.Write{{Key: []byte("d"), Record: vnodes.Record{Flags: vnodes.FlagTombstone}}}, wire.BadRequest},
		} {
			if got := restoreAt(n, at, c.writes...); got.Code != c.code {
				t.Errorf("%s: %v, want %v", name, got, c.code)
			}
		}
		w.Node(1).Restart()
		if got, err := foldedAt(n, p, host.FoldRecords(&leaves, nil), nil); err != nil || len(got) != 3 {
			t.Errorf("after a restart: %v, %v", got, err)
		}
	})
}

type placing struct{ pairs }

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
