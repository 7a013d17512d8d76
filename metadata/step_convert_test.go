package metadata

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

func (y *story) converted(names ...string) {
	y.t.Helper()
	for _, name := range names {
		y.must(Converted(nodeID(name), y.s.Ring.Policy.Changed))
	}
}

func TestBucketModes(t *testing.T) {
	y := planStory(t, 3, "a", "b", "c")
	exact := Bucket("x", wire.BucketChange{Exact: new(wire.SwitchOn)})
	y.refused(exact, wire.NotSupported, "upgrade")
	for _, name := range []string{"a", "b", "c", "d"} {
		m := testMember(name)
		m.Caps = []string{"exact=1", "metadata=1-4"}
		m.Incarnation++
		y.must(Join(m))
	}
	if use := y.s.adoptions([]Capability{{Name: ExactCapability, Newest: 1, Lasting: true}}); len(use) > 0 {
		t.Errorf("adopted without an exact bucket: %v", use)
	}
	if y.lead(false); len(y.s.Transfers) == 0 {
		t.Fatal("no transfer to d is open")
	}
	y.must(exact)
	first := y.s.Epoch
	if y.lead(false); len(y.s.Transfers) > 0 || !y.s.Exact("x") || y.s.Exact("y") || y.s.Used[ExactCapability] != 1 {
		t.Fatalf("after the change: %d transfers, %+v, in use %v", len(y.s.Transfers), y.s.Ring.Policy, y.s.Used)
	}
	y.refused(Bucket("x", wire.BucketChange{Siblings: new(true)}), wire.Refused, "exact=false")
	y.refused(Bucket("x", wire.BucketChange{Sloppy: new(wire.SwitchOn)}), wire.Refused, "exact=false")

	y.converted("a")
	y.must(Bucket("x", wire.BucketChange{Exact: new(wire.SwitchDefault)}))
	y.step(Converted(nodeID("b"), first)) // too late
	if p := y.s.Ring.Policy; p.Pending[nodeID("a")] != p.Changed || p.Pending[nodeID("b")] != first {
		t.Errorf("after a second change: %+v", p)
	}
	y.converted("a", "b")
	y.must(Make(force(ChangeForceRemove, "c", "")))
	if y.settle(); !y.s.Ring.Policy.Equal(&ring.Policy{}) {
		t.Errorf("left in the policy: %+v", y.s.Ring.Policy)
	}
}

func TestServiceReplicaStages(t *testing.T) {
	y := planStory(t, 3, "a")
	for _, name := range []string{"b", "c"} {
		y.must(Join(claiming(testMember(name))))
	}
	y.settle()
	set := func(n int) Command { return Make(Change{Kind: ChangeService, Service: "s", Number: n}) }
	is := func(want ring.Count) {
		t.Helper()
		if got := y.s.Ring.Policy.Services["s"]; got != want || want.Changing() && y.s.Settled() {
			t.Fatalf("count %+v, want %+v; settled %t", got, want, y.s.Settled())
		}
	}
	y.refused(set(3), wire.Refused, "not registered")
	y.must(Register(map[string]int{"s": 1}))
	y.step(Register(map[string]int{"s": 3}))
	is(ring.Count{N: 1})
	y.refused(set(0), wire.BadRequest, "1 to")
	y.refused(set(4), wire.Refused, "cluster set replicas 4")
	y.must(set(3))
	is(ring.Count{N: 3, Old: 1})
	y.refused(set(1), wire.Refused, "still changing")
	y.refused(Make(Change{Kind: ChangeReplicas, Number: 2}), wire.Refused, "service set s")
	y.converted("a", "b", "c")
	is(ring.Count{N: 3})

	y.must(set(1))
	y.converted("a", "b")
	y.must(Make(force(ChangeForceRemove, "c", ""))) // its successors have not caught up
	is(ring.Count{N: 3, Next: 1})
	y.converted("a", "b")
	is(ring.Count{N: 1, Old: 3})
	y.converted("a", "b")
	is(ring.Count{N: 1})
	y.settle()
}
