package repair_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const compareP = 3

// quickCompares lets a test say when replicas are compared, and counts nothing as
// under way.
func quickCompares(n *hosttest.Node) {
	n.Tune = func(c *env.Config) {
		c.ChunkBytes, c.SettleTime, c.WatermarkLag = 1<<10, time.Millisecond, time.Millisecond
		c.CompareBytes, c.RepairPatience = 1<<40, 2*time.Second
	}
}

// seed puts records into the node's slot behind everybody's back.
func seed(n *hosttest.Node, p ring.Partition, writes ...storage.Write) {
	n.World.T.Helper()
	if err := hosttest.AppendWait(n.StoreOf(p), writes); err != nil {
		n.World.T.Fatal(err)
	}
}

// old is a record written at a time that is long ago.
func old(key string, at uint64, value string) storage.Write {
	r := vnodes.Record{Stamp: vnodes.Stamp{Time: clock.Time(time.UnixMilli(1_700_000_000_000)) + at<<16, Node: 1, ID: at}, Value: []byte(value)}
	if value == "" {
		r.Flags, r.Value = vnodes.FlagTombstone, nil
	}
	return storage.Write{Key: []byte(key), Record: r}
}

// compareAt has the node compare p with all others.
func compareAt(n *hosttest.Node, p ring.Partition) (whole bool, moved repair.CompareTally) {
	n.World.T.Helper()
	m := n.Host.Load()
	before := m.CompareCounts()
	whole, err := m.Repairer.CompareOnce(p)
	if err != nil {
		n.World.T.Fatalf("node %s compares partition %d: %v", n.ID, p, err)
	}
	after := m.CompareCounts()
	return whole, repair.CompareTally{
		Compared: after.Compared - before.Compared, Sent: after.Sent - before.Sent, Received: after.Received - before.Received,
	}
}

// alike fails unless the nodes have the same live records of p, and returns those.
func alike(w *hosttest.World, p ring.Partition, nodes ...int) map[string]string {
	w.T.Helper()
	var first map[string]string
	for _, i := range nodes {
		have := make(map[string]string)
		for _, x := range collect(w.T, w.Node(i).StoreOf(p), nil) {
			if !x.Record.Deleted() {
				have[string(x.Key)] = fmt.Sprint(x.Record.Stamp, string(x.Record.Value))
			}
		}
		if first == nil {
			first = have
		}
		if fmt.Sprint(have) != fmt.Sprint(first) {
			w.T.Errorf("node %d has %d live records of partition %d, node %d %d, or others", i, len(have), p, nodes[0], len(first))
		}
	}
	return first
}

// Whatever replicas hold, comparing them leaves each with what a merge of all
// records would have; and then a comparison finds nothing to move.
func TestComparedReplicasConverge(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		run := 0
		w := hosttest.NewWorld(t, 3, 3, quickCompares)
		rapid.Check(struct{ testing.TB }{t}, func(rt *rapid.T) { // hides t.Deadline, which panics in a bubble
			run++
			p := ring.Partition(run % hosttest.Q)
			for i := 1; i <= 3; i++ {
				var writes []storage.Write
				for range rapid.IntRange(0, 30).Draw(rt, "records") {
					key := fmt.Sprintf("run%d-%d", run, rapid.IntRange(0, 40).Draw(rt, "key"))
					writes = append(writes, old(key, rapid.Uint64Range(1, 5).Draw(rt, "time"), rapid.SampledFrom([]string{"", "a", "b", "ccc"}).Draw(rt, "value")))
				}
				seed(w.Node(i), p, writes...)
			}
			// What a node holds is what was written last, whatever its stamp.
			want := modelStore{}
			for i := 1; i <= 3; i++ {
				for key, r := range storeModel(w, i, p) {
					want.merge(key, r)
				}
			}
			driver := w.Node(rapid.IntRange(1, 3).Draw(rt, "driver"))
			compareAt(driver, p)
			live := alike(w, p, 1, 2, 3)
			for key, r := range want {
				if got, has := live[key]; has == r.Deleted() || has && got != fmt.Sprint(r.Stamp, string(r.Value)) {
					rt.Fatalf("key %s: %q, want %+v", key, got, r)
				}
			}
			if whole, moved := compareAt(driver, p); !whole || moved.Moved() > 0 {
				rt.Fatalf("a further comparison: whole %t, moved %+v", whole, moved)
			}
		})
	})
}

func (m modelStore) merge(key string, r vnodes.Record) {
	if have, ok := m[key]; !ok || newer(&r, &have) {
		m[key] = r
	}
}

func storeModel(w *hosttest.World, i int, p ring.Partition) modelStore {
	m := modelStore{}
	for _, x := range collect(w.T, w.Node(i).StoreOf(p), nil) {
		m[string(x.Key)] = x.Record
	}
	return m
}

// Many records come through small pages and chunks, both ways.
func TestCompareInPages(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares)
		const n = 2*repair.HeadsAtOnce + 100
		var a, b []storage.Write
		for i := range n {
			x := old(fmt.Sprintf("key%06d", i), 1, strings.Repeat("v", 1+i%50))
			if i%3 != 0 {
				a = append(a, x)
			}
			if i%3 != 1 {
				b = append(b, x)
			}
		}
		seed(w.Node(1), compareP, a...)
		seed(w.Node(2), compareP, b...)
		_, moved := compareAt(w.Node(1), compareP)
		if got := len(alike(w, compareP, 1, 2)); got != n {
			t.Errorf("%d records, want %d", got, n)
		}
		if moved.Sent != int64(n-len(b)) || moved.Received != int64(n-len(a)) {
			t.Errorf("moved %+v, want %d and %d", moved, n-len(b), n-len(a))
		}
		// One lost record is found among those of its leaf alone.
		lost := a[7]
		lost.Record.Flags, lost.Record.Value, lost.Record.Stamp.Time = vnodes.FlagTombstone, nil, lost.Record.Stamp.Time-1
		seed(w.Node(2), compareP, lost)
		if _, moved = compareAt(w.Node(1), compareP); moved.Sent != 1 || moved.Received != 0 || moved.Compared > n/20 {
			t.Errorf("one lost record: %+v", moved)
		}
		alike(w, compareP, 1, 2)
	})
}

// Writes that may be in flight do not count as differences.
func TestCompareSkipsRecentRecords(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) { c.SettleTime = time.Hour })
		})
		w.Node(1).MustPut(hosttest.KeyIn(compareP, 0), "only here yet")
		if whole, moved := compareAt(w.Node(2), compareP); !whole || moved.Moved() > 0 {
			t.Errorf("whole %t, %+v", whole, moved)
		}
	})
}

// A write missed just before an urgent comparison is compared again once it is old enough.
func TestCompareRetriesRecentRecords(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) { c.SettleTime, c.CompareEvery = time.Second, time.Hour })
		})
		a, b := w.Node(1), w.Node(2)
		w.Until("all have compared", func() bool {
			return a.Host.Load().CompareCounts().Done >= hosttest.Q && b.Host.Load().CompareCounts().Done >= hosttest.Q
		})
		b.Stop()
		missed, suspected := hosttest.KeyIn(compareP, 0), hosttest.KeyIn(compareP+1, 0)
		a.MustPut(missed, "v")
		b.Start()
		w.Until("node 2 has what it missed", func() bool { return string(b.Get(missed).Body) == "v" })
		a.MustPut(suspected, "v")
		a.Host.Load().Suspect(compareP + 1)
		w.Until("what is suspected is compared", func() bool { return string(b.Get(suspected).Body) == "v" })
	})
}

// A repair skips writes that may be in flight, and compares them later.
func TestRepairRetriesRecentRecords(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) { c.SettleTime, c.CompareEvery = 3*time.Second, time.Hour }) // the write stays recent through a stall
		})
		a, b := w.Node(1), w.Node(2)
		w.Until("all have compared", func() bool {
			return a.Host.Load().CompareCounts().Done >= hosttest.Q && b.Host.Load().CompareCounts().Done >= hosttest.Q
		})
		missed := hosttest.KeyIn(compareP, 0)
		a.MustPut(missed, "v")
		if run := repaired(a, "young", compareP); run.Failed > 0 || run.Moved() > 0 {
			t.Errorf("%+v", run)
		}
		w.Until("node 2 has what it missed", func() bool { return string(b.Get(missed).Body) == "v" })
	})
}

// A comparison is refused while a replica is not what it should be.
func TestCompareWaitsForReplicas(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 2, quickCompares)
		seed(w.Node(1), compareP, old("k", 1, "v"))
		try := func() error {
			m := w.Node(1).Host.Load()
			_, err := m.Repairer.CompareOnce(compareP)
			return err
		}
		w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate { return hosttest.LostBefore })
		s := w.Begin(hosttest.Move(compareP, 1, 2, 3))
		w.Until("the move is proposed", func() bool { return w.Node(2).Phase(compareP) == admission.Proposed })
		if err := try(); !errors.Is(err, &wire.Error{Code: wire.Unavailable}) {
			t.Errorf("while the partition moves: %v", err)
		}
		w.SetFate(nil)
		w.Committed(s)
		w.Settled()
		if err := try(); err != nil {
			t.Errorf("after it has moved: %v", err)
		}
		alike(w, compareP, 1, 3)
		w.Node(3).Stop()
		if whole, _ := compareAt(w.Node(1), compareP); whole {
			t.Error("a node that is down was compared")
		}
	})
}

// A restarted node that has silently lost records gets them back by itself, and the
// partitions of a node that was away are compared.
func TestCompareAfterReturn(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, quickCompares, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) { c.CompareEvery = time.Hour })
		})
		w.Until("all have compared", func() bool { return w.Node(1).Host.Load().CompareCounts().Done >= hosttest.Q })
		b := w.Node(2)
		b.Stop()
		for p := range ring.Partition(hosttest.Q) {
			seed(w.Node(1), p, old(hosttest.KeyIn(p, 0), 1, "missed"))
		}
		b.Start()
		w.Until("node 2 has what it missed", func() bool {
			for p := range ring.Partition(hosttest.Q) {
				if a := b.Get(hosttest.KeyIn(p, 0)); a.Code != wire.OK || string(a.Body) != "missed" {
					return false
				}
			}
			return true
		})
		// Another one's word that a write was kept by nobody.
		seed(w.Node(1), compareP, old("suspect", 2, "v"))
		w.Node(1).Host.Load().Suspect(compareP)
		w.Until("what was suspected is compared", func() bool { return len(storeModel(w, 3, compareP)) == 2 })
	})
}

// Services are compared on as many replicas as they have, by their own merge.
func TestCompareByService(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		merging := hosttest.Service("sum", 2)
		merging.New = func(p ring.Partition) vnodes.Vnode { return &simMerger{hosttest.Vnode{P: p}} }
		w := hosttest.NewWorld(t, 3, 3, quickCompares, func(n *hosttest.Node) { n.Services = append(n.Services, merging, hosttest.Service("one", 1)) })
		put := func(i int, service, key, value string) {
			m := w.Node(i).Host.Load()
			v, werr := m.Slots.Open(m.Env.Services[wire.ServiceID(service)], compareP, 0)
			if werr != nil {
				t.Fatal(werr)
			}
			if err := hosttest.AppendWait(v.Store, []storage.Write{old(key, uint64(i), value)}); err != nil {
				t.Fatal(err)
			}
		}
		put(1, "sum", "k", "a")
		put(2, "sum", "k", "b")
		put(1, "one", "k", "alone")
		compareAt(w.Node(1), compareP)
		for i := 1; i <= 2; i++ {
			m := w.Node(i).Host.Load()
			if r, _, err := m.Slots.Get(m.Env.Services[wire.ServiceID("sum")], compareP).Store.Get([]byte("k")); string(r.Value) != "ab" || err != nil {
				t.Errorf("node %d merged %q, %v", i, r.Value, err)
			}
		}
		for i := 2; i <= 3; i++ {
			if _, werr := w.Node(i).Host.Load().Slots.Open(w.Node(i).Host.Load().Env.Services[wire.ServiceID("one")], compareP, 0); werr == nil {
				t.Errorf("node %d has a slot of the service with one replica", i)
			}
		}
		if _, moved := compareAt(w.Node(1), compareP); moved.Moved() > 0 {
			t.Errorf("a further comparison moved %+v", moved)
		}
	})
}

// simMerger's records are sets of letters.
type simMerger struct{ hosttest.Vnode }

func (*simMerger) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	merged := have
	if incoming.Stamp.Compare(have.Stamp) > 0 {
		merged = incoming
	}
	var letters string
	for c := 'a'; c <= 'z'; c++ {
		if strings.ContainsRune(string(have.Value)+string(incoming.Value), c) {
			letters += string(c)
		}
	}
	merged.Value = []byte(letters)
	return merged
}

// Random writes on random replicas, with comparisons from all sides at once, end in
// the same records everywhere.
func TestCompareUnderTraffic(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, quickCompares)
		tr := w.StartTraffic("kv", 3, hosttest.KeysIn(compareP, 30))
		compared := 0
		w.Until("20 comparisons have run, and reads and writes beside them", func() bool {
			m := w.Node(1 + testenv.Rand(t).IntN(3)).Host.Load()
			if _, err := m.Repairer.CompareOnce(compareP); err != nil {
				t.Error(err)
			}
			compared++
			return compared >= 20 && tr.Reads.Load() > 0 && tr.Writes.Load() > int64(len(tr.Keys))
		})
		tr.End()
		system.Sleep(t.Context(), 5*time.Millisecond) // the settle time
		compareAt(w.Node(1), compareP)
		alike(w, compareP, 1, 2, 3)
	})
}

// Two replicas that a day's partition has driven apart, by a tenth of their records,
// converge, deletions too; and a third comparison moves nothing.
func TestDivergedReplicasConverge(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		bubble.SetLimit(t, time.Hour) // for its long form
		n := testenv.Count(t, 10_000)
		w := hosttest.NewWorld(t, 2, 2, quickCompares)
		want := 0
		for p := range ring.Partition(hosttest.Q) {
			var all, one, two []storage.Write
			for i := range n / hosttest.Q {
				key := fmt.Sprintf("key%06d", i)
				all = append(all, old(key, 1, strings.Repeat("v", 100)))
				later := old(key, uint64(2+i%2), "changed")
				switch i % 20 {
				case 0:
					later = old(key, 2, "")
					one = append(one, later)
					continue
				case 10:
					two = append(two, later)
				}
				want++
			}
			for i, own := range [][]storage.Write{one, two} {
				seed(w.Node(i+1), p, all...)
				seed(w.Node(i+1), p, own...)
			}
		}
		begun := time.Now()
		var moved int64
		for p := range ring.Partition(hosttest.Q) {
			_, tally := compareAt(w.Node(1), p)
			moved += tally.Moved()
		}
		t.Logf("%d records, %d of them moved in %v", n, moved, time.Since(begun).Round(time.Millisecond))
		got := 0
		for p := range ring.Partition(hosttest.Q) {
			got += len(alike(w, p, 1, 2))
			for i := 1; i <= 2; i++ {
				if _, tally := compareAt(w.Node(i), p); tally.Moved() > 0 {
					t.Errorf("partition %d: a further comparison, by node %d, moved %+v", p, i, tally)
				}
			}
		}
		if got != want || moved < int64(n/10) {
			t.Errorf("%d live records, want %d; %d moved, want %d", got, want, moved, n/10)
		}
	})
}

// Slots that are alike are compared without opening anything, also empty ones.
func TestIdleSlotsStayClosed(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares)
		const empty = compareP + 1
		for i := 1; i <= 2; i++ {
			seed(w.Node(i), compareP, old("k", 1, "v"))
		}
		for i := 1; i <= 2; i++ {
			w.Node(i).Restart()
		}
		opened := func(i int, p ring.Partition) bool {
			return hosttest.VnodeOf(w.Node(i).Host.Load(), p) != nil
		}
		for i := 1; i <= 2; i++ {
			m := w.Node(i).Host.Load()
			w.Until("no hints are waited for", func() bool {
				return len(m.Slots.Matching(func(s slot.State) bool { return s.Waits })) == 0
			})
		}
		for _, p := range []ring.Partition{compareP, empty} {
			if whole, moved := compareAt(w.Node(1), p); !whole || moved.Moved() > 0 || opened(1, p) || opened(2, p) {
				t.Errorf("partition %d: whole %t, %+v, opened %t and %t", p, whole, moved, opened(1, p), opened(2, p))
			}
			seed(w.Node(1), p, old("new", 2, "v"))
			if _, moved := compareAt(w.Node(2), p); moved.Received != 1 {
				t.Errorf("partition %d: %+v", p, moved)
			}
			alike(w, p, 1, 2)
		}
	})
}

// modelStore is what a store must look like.
type modelStore map[string]vnodes.Record

// miscounts reports a digest or hash tree of st that does not describe m.
func (m modelStore) miscounts(t testing.TB, st storage.Store) error {
	want := hosttest.NewMemoryStore(t)
	for key, r := range m {
		want.Append([]storage.Write{{Key: []byte(key), Record: r}}, func(error) {})
	}
	if got := st.Digest(); got != want.Digest() {
		return fmt.Errorf("digest %+v, not %+v", got, want.Digest())
	}
	tree, _ := want.Tree()
	if got, err := st.Tree(); got != tree || err != nil {
		return fmt.Errorf("the hash tree does not match the records: %v", err)
	}
	return nil
}

// newer reports whether a replaces b.
func newer(a, b *vnodes.Record) bool {
	winner := b.Newer(*a)
	return !service.SameRecord(&winner, b)
}

// collect is every record of st from key on.
func collect(t testing.TB, st storage.Store, from []byte) []storage.Write {
	t.Helper()
	var all []storage.Write
	err := st.Ascend(from, func(key []byte, r vnodes.Record) bool {
		r.Value = bytes.Clone(r.Value)
		all = append(all, storage.Write{Key: bytes.Clone(key), Record: r})
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}
