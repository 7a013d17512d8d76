package metadata

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

func partitions(q int) Change { return Change{Kind: ChangePartitions, Number: q} }

// finishPhase has all members report the present phase, the last one with sum.
func (y *story) finishPhase(sum uint64) {
	y.t.Helper()
	pending, basis := y.s.ResizePending(), y.s.Resize.Basis
	for _, id := range pending[1:] {
		y.must(ResizeDone(id, basis, 0).stamped())
	}
	y.must(ResizeDone(pending[0], basis, sum).stamped())
}

func (y *story) wantPhase(want ring.Phase) {
	y.t.Helper()
	if got := y.s.Ring.Policy.Split.Phase; got != want {
		y.t.Fatalf("phase %q, want %q", got, want)
	}
}

func (y *story) ignores(c Command) {
	y.t.Helper()
	if next, err := step(y.s, new(c.stamped())); next != y.s || err != nil {
		y.t.Errorf("%s has had an effect: %v", c.Op, err)
	}
}

func TestSwitchGivesChildrenTheirParentsPlace(t *testing.T) {
	y := planStory(t, 3, "a", "b", "c", "d")
	y.must(RaiseFloors([]FloorRise{{Partition: 3, Gen: y.s.Ring.Gen(3), Time: 99}}, y.s.Others("")))
	y.must(Make(partitions(64)))
	old := y.s
	for phase := ring.Copying; phase <= ring.Sealed; phase++ {
		y.wantPhase(phase)
		y.finishPhase(0)
	}
	r := y.s.Ring
	if r.Q() != 64 || r.Resized() != y.s.Epoch || r.Splitting() || y.s.check() != nil || r.Validate() != nil {
		t.Fatalf("%d partitions since %d: %v, %v", r.Q(), r.Resized(), y.s.check(), r.Validate())
	}
	for p, was := range old.Ring.Assignments {
		for _, child := range ring.Partition(p).Children(16, 64) {
			a := r.Assignments[child]
			if !slices.Equal(a.Replicas, was.Replicas) || y.s.Floor(child) != old.Floor(ring.Partition(p)) {
				t.Errorf("child %d has %v and %v, its parent %v", child, a, y.s.Floor(child), was)
			}
		}
		if slices.ContainsFunc(r.Assignments, func(a ring.Assignment) bool { return a.Rebuilt <= was.Gen }) {
			t.Errorf("gen %d is not stale everywhere", was.Gen)
		}
	}
	y.settle()
}

func TestResizeTriesAgain(t *testing.T) {
	y := planStory(t, 3, "a", "b", "c")
	y.must(Make(partitions(32)))
	for range 3 {
		y.finishPhase(0)
	}
	sealed := y.s.Resize.Basis
	y.finishPhase(1) // the logs differ
	y.wantPhase(ring.Copying)
	y.ignores(ResizeDone(nodeID("a"), sealed, 0))
	y.ignores(ResizeRetry(sealed, "late"))

	y.must(ResizeDone(nodeID("a"), y.s.Resize.Basis, 0))
	y.ignores(ResizeDone(nodeID("a"), y.s.Resize.Basis, 0))
	y.finishPhase(0)
	y.must(ResizeRetry(y.s.Resize.Basis, "slow"))
	if y.wantPhase(ring.Copying); y.s.Resize.Tries != 2 || y.s.Resize.Why != "slow" || len(y.s.ResizePending()) != 3 {
		t.Errorf("%+v", y.s.Resize)
	}
	for range mostBallots - 2 {
		y.must(ResizeRetry(y.s.Resize.Basis, "slow"))
	}
	if y.wantPhase(0); !strings.HasSuffix(y.s.ResizeCancelled, ": slow") {
		t.Errorf("cancelled because %q", y.s.ResizeCancelled)
	}
}

func TestMembersDuringAResize(t *testing.T) {
	y := planStory(t, 3, "a", "b", "c")
	y.must(Make(partitions(32)))
	y.must(Join(testMember("d")))
	if y.lead(true); len(y.s.Transfers) > 0 || y.s.Holds(nodeID("d")) > 0 || !slices.Contains(y.s.ResizePending(), nodeID("d")) {
		t.Fatalf("a slot has moved, or the resize does not wait for d: %s", y.describe())
	}
	y.must(StageJoin(testMember("e")))
	for _, name := range []string{"a", "b", "c", "d"} {
		y.must(ResizeDone(nodeID(name), y.s.Resize.Basis, 0))
	}
	y.wantPhase(ring.Copying)
	y.must(ClearPlan())
	y.wantPhase(ring.Draining)

	begun := y.s.Resize.Begun
	y.must(Make(force(ChangeForceRemove, "c", "")))
	if y.s.Resize != nil || y.s.Ring.Splitting() || y.s.ResizeCancelled == "" {
		t.Fatalf("the resize goes on: %+v", y.s.Resize)
	}
	y.refused(Make(partitions(24)), wire.BadRequest, "power of two")
	y.lead(false)
	y.refused(Make(partitions(32)), wire.Refused, "still moving")
	y.settle()
	y.must(Make(partitions(32)))
	y.ignores(ResizeCancel(begun, "of the earlier one"))
	y.refused(Demote(time.Time{}), wire.Refused, "resized")
}

func TestResizeNeedsAllMembersUpgraded(t *testing.T) {
	y := planStory(t, 3, "a", "b")
	old := testMember("c")
	old.Caps = []string{"metadata=1-5"}
	y.must(Join(old))
	y.settle()
	y.refused(Stage(partitions(32)), wire.NotSupported, "upgrade that member first")
}
