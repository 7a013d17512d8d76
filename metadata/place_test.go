package metadata

import (
	"slices"
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
)

func TestPlace(t *testing.T) {
	apply := func(s *State, c Command) *State {
		t.Helper()
		next, err := step(s, new(c.stamped()))
		if err != nil {
			t.Fatalf("%s: %v", c.Op, err)
		}
		return next
	}
	admit := func(s *State, name string) *State {
		s = apply(s, Join(testMember(name)))
		return apply(s, rebalanceCommand(s.Roster, plan(s)))
	}
	joined := admit(Birth(testMember("a"), 8, 3), "b")
	placing := apply(joined, Command{Op: opPlacing})
	place := Command{Op: opPlace, Basis: placing.Epoch, Partitions: []ring.Partition{1, 2}}
	first, _ := joined.nextStep(0)
	begin := beginCommand([]Transfer{{ID: "t", Step: first}})

	placed := apply(placing, place)
	for p := range ring.Partition(8) {
		if moved := slices.Contains(place.Partitions, p); placed.Moves(p) == moved || (placed.Ring.Assignments[p].Rebuilt > joined.Ring.Gen(p)) != moved {
			t.Errorf("partition %d is %+v", p, placed.Ring.Assignments[p])
		}
	}
	if !placing.Moves(1) || placed.Ring.Policy.Placing != 0 || placed.Ring.Policy.Placed != placed.Epoch {
		t.Errorf("the earlier State has changed, or the policy is %+v", placed.Ring.Policy)
	}
	if void := admit(placing, "c"); void.Ring.Policy.Placing != 0 || void.Ring.Gen(1) != joined.Ring.Gen(1) {
		t.Errorf("with a member that was not asked: %+v, %+v", void.Ring.Policy, void.Ring.Assignments[1])
	}
	for what, x := range map[string]struct {
		s *State
		c Command
	}{
		"answers without a new member's":   {admit(placing, "c"), place},
		"a transfer while placing":         {placing, begin},
		"placing while a transfer is open": {apply(joined, begin), Command{Op: opPlacing}},
		"the answers to an earlier round":  {apply(placed, Command{Op: opPlacing}), place},
	} {
		if _, err := step(x.s, &x.c); err == nil {
			t.Errorf("%s: accepted", what)
		}
	}
}
