package fold_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/fold"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A fold sees all records as they were when it began, whatever commands do meanwhile
// before and behind it, and the commands do not wait for it.
func TestFoldReadsASnapshot(t *testing.T) { readSnapshot(t, "1", false) }

// In a large file, the replaced records are read later: by the fold, or before a flush overwrites them.
func TestFoldReadsASnapshotOfALargeFile(t *testing.T) {
	testenv.Long(t)
	readSnapshot(t, strings.Repeat("1", 9000), true)
}

func readSnapshot(t *testing.T, value string, flushes bool) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 0, func(ring.Partition) vnodes.Vnode { return hosttest.Pairs{} })
		const p = 3
		at := hosttest.KeyIn(p, 0)
		do := func(format string, args ...any) {
			t.Helper()
			if got := n.Command(at, fmt.Sprintf(format, args...)); got.Code != wire.OK {
				t.Fatal(got)
			}
		}
		flush := func() {
			if !flushes {
				return
			}
			if err := n.Host.Load().Env.Disk.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		all := func() (keys string, want map[string]string) {
			want = make(map[string]string)
			for i := range 1000 { // several chunks
				key := fmt.Sprintf("r%04d", i)
				keys += " " + key
				want[key] = value
			}
			return keys, want
		}
		keys, want := all()
		do("set %s%s", value, keys)
		do("del r0999")
		delete(want, "r0999")
		flush()
		if large := hosttest.VnodeOf(n.Host.Load(), p).Store.IsLarge(); large != flushes {
			t.Fatalf("the file is large: %v", large)
		}
		leaves := storage.AllLeaves()
		seen := 0
		got, err := n.Fold(p, host.FoldRecords(&leaves, nil), func(*wire.Item) {
			switch seen++; seen {
			case 1:
				do("set 2%s new r0500x", keys)
			case 300:
				do("set 3 r0000 r0299 r0301 r0700 r0999 zz")
				do("del r0002 r0701")
				flush()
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
		if used := fold.SnapshotBytes(hosttest.VnodeOf(n.Host.Load(), p)).Load(); used != 0 {
			t.Errorf("%d bytes are kept after the fold", used)
		}
		do("set 4 r0001") // nobody looks any more
		if got, err := n.Fold(p, host.FoldRecords(&leaves, nil), nil); err != nil || got["r0001"] != "4" || got["r0700"] != "3" || got["zz"] != "3" || got["r0701"] != "" {
			t.Errorf("the next fold: %v, %v", got["r0001"], err)
		}
	})
}

// A fold fails when its snapshot would exceed the memory limit.
func TestSnapshotMemoryIsBounded(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 0, func(ring.Partition) vnodes.Vnode { return hosttest.Pairs{} })
		const p, others = 3, fold.MaxSnapshotBytes - 4<<10 // what other folds keep
		at, keys, value := hosttest.KeyIn(p, 0), "", strings.Repeat("v", 100)
		for i := range 100 {
			keys += fmt.Sprintf(" k%03d", i)
		}
		n.Command(at, "set "+value+keys)
		kept := fold.SnapshotBytes(hosttest.VnodeOf(n.Host.Load(), p))
		kept.Store(others)
		leaves := storage.AllLeaves()
		seen := 0
		_, err := n.Fold(p, host.FoldRecords(&leaves, nil), func(*wire.Item) {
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
		_, n := hosttest.OneNode(t, 0, func(ring.Partition) vnodes.Vnode { return hosttest.Pairs{} })
		const p = 3
		at := hosttest.KeyIn(p, 0)
		for i := range 50 {
			n.Command(at, fmt.Sprintf("set 1 k%02d", i))
		}
		leaves := storage.AllLeaves()
		var known storage.Tree
		if _, err := n.Fold(p, host.FoldRecords(&leaves, nil), func(it *wire.Item) {
			known.Note(it.Key, &vnodes.Record{Stamp: it.Stamp, Value: it.Value})
		}); err != nil {
			t.Fatal(err)
		}
		differ := func() (s storage.Leaves) {
			t.Helper()
			if _, err := n.Fold(p, host.FoldDiffer(&known), func(it *wire.Item) { s, _ = storage.ParseLeaves(it.Value) }); err != nil {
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
		got, err := n.Fold(p, host.FoldRecords(&leaves, &known), func(it *wire.Item) {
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
		if _, err := n.Fold(p, host.FoldRecords(&none, &known), nil); err != nil {
			t.Errorf("nothing has changed: %v", err)
		}
		n.Command(at, "set 3 k07 k09")
		leaves[storage.LeafOf([]byte("k09"))/8] = 0
		if _, err := n.Fold(p, host.FoldRecords(&leaves, &known), func(*wire.Item) { t.Error("an item") }); env.AsError(err).Code != wire.Conflict {
			t.Errorf("a leaf that was not asked for has changed: %v", err)
		}
		for _, body := range [][]byte{nil, {'?'}, {service.FoldRecords, 1}, {service.FoldDiffer, 1}} {
			if _, err := n.Fold(p, body, nil); err == nil {
				t.Errorf("body %v was answered", body)
			}
		}
	})
}
