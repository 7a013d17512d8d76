package repair_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// repaired has the node repair partitions and waits for the end of that.
func repaired(n *hosttest.Node, id string, partitions ...ring.Partition) repair.RepairRun {
	n.World.T.Helper()
	m := n.Host.Load()
	m.Repair(id, partitions)
	var run repair.RepairRun
	n.World.Until("repair "+id+" has ended", func() bool {
		run = m.Repairs().Runs[0]
		return run.ID == id && !run.Ended.IsZero()
	})
	return run
}

// Each partition of a node that was wiped unnoticed is restored by a repair, from
// whichever replica it is asked of, and the others still have all of theirs.
func TestRepairRestoresWipedPartitions(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, quickCompares)
		const n = 50
		want := make(map[ring.Partition]string)
		for p := range ring.Partition(hosttest.Q) {
			var all []storage.Write
			for i := range n {
				all = append(all, old(hosttest.KeyIn(p, i), uint64(i+1), fmt.Sprint("value", i)))
			}
			for i := 1; i <= 3; i++ {
				seed(w.Node(i), p, all...)
			}
			want[p] = fmt.Sprint(alike(w, p, 1, 2, 3))
		}
		for p := range ring.Partition(hosttest.Q) {
			victim := w.Node(1 + int(p)%3)
			victim.Stop()
			forgetSlot(t, victim, p)
			victim.Start()
			if got := len(storeModel(w, 1+int(p)%3, p)); got != 0 {
				t.Fatalf("partition %d has %d records after it was wiped", p, got)
			}
			asked := w.Node(1 + int(p)%2)
			run := repaired(asked, fmt.Sprint("wiped", p), p)
			if run.Failed > 0 || run.Moved() != n || run.Done != 1 || len(run.Unreached) > 0 {
				t.Errorf("partition %d: %+v", p, run)
			}
			if got := fmt.Sprint(alike(w, p, 1, 2, 3)); got != want[p] {
				t.Errorf("partition %d is not what it was", p)
			}
		}
		if run := repaired(w.Node(3), "all", 0, 1, 2, 3, 4, 5, 6, 7); run.Compared < 2*8*n || run.Moved() > 0 {
			t.Errorf("a further repair: %+v", run)
		}
	})
}

// A repair does not believe the trees.
func TestRepairReadsEveryRecord(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, func(n *hosttest.Node) { quickCompares(n); n.Memory = true })
		for i := 1; i <= 2; i++ {
			w.Until("slots serve", func() bool { return w.Node(i).Host.Load().CatchingUp() == 0 })
			seed(w.Node(i), compareP, old("a", 1, "v"), old("b", 1, "v"))
		}
		seed(w.Node(1), compareP, old("b", 2, "newer"))
		st := w.Node(2).StoreOf(compareP)
		wrong := &wrongTree{other: w.Node(1).StoreOf(compareP)}
		wrong.Store = st.Use(wrong)
		if _, moved := compareAt(w.Node(1), compareP); moved.Moved() > 0 {
			t.Fatal("the trees differ")
		}
		if run := repaired(w.Node(2), "r", compareP); run.Received != 1 || run.Failed > 0 {
			t.Errorf("%+v", run)
		}
		st.Use(wrong.Store)
		alike(w, compareP, 1, 2)
	})
}

// A repair says which replicas it did not reach, waits while a partition moves, and
// says so if that takes too long.
func TestRepairSaysWhatItMissed(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 3, quickCompares)
		seed(w.Node(1), compareP, old("k", 1, "v"))
		w.Node(3).Stop()
		run := repaired(w.Node(1), "one down", compareP)
		if run.Failed > 0 || len(run.Unreached) != 1 || run.Unreached[0] != hosttest.NodeID(3) {
			t.Errorf("with a node down: %+v", run)
		}
		alike(w, compareP, 1, 2)
		w.Node(2).Stop()
		if run = repaired(w.Node(1), "alone", compareP); run.Failed != 1 || !strings.Contains(run.Errors[0], "none of its other replicas") {
			t.Errorf("with no other node up: %+v", run)
		}
		w.Node(2).Start()
		w.Node(3).Start()
		w.Settled()
		w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate { return hosttest.LostBefore })
		s := w.Begin(hosttest.Swap(compareP, 0, 2, 1, 3))
		if run = repaired(w.Node(1), "moving", compareP); run.Failed != 1 || !strings.Contains(run.Errors[0], "moving") {
			t.Errorf("while the partition moves: %+v", run)
		}
		w.SetFate(nil)
		w.Committed(s)
		w.Settled()
		if run = repaired(w.Node(2), "moved", compareP); run.Failed > 0 || len(run.Unreached) > 0 {
			t.Errorf("after it has moved: %+v", run)
		}
		for i := range 2 * repair.RunsKept {
			repaired(w.Node(2), fmt.Sprint("run", i), 0)
		}
		if got := len(w.Node(2).Host.Load().Repairs().Runs); got != repair.RunsKept {
			t.Errorf("%d runs are kept, want %d", got, repair.RunsKept)
		}
	})
}

// wrongTree is a store that reports the hash tree of another.
type wrongTree struct {
	storage.Store
	other storage.Store
}

func (s wrongTree) Tree() (storage.Tree, error) { return s.other.Tree() }
