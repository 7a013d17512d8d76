package leaders

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
)

func publishing(s Setting) []string { return []string{Capability + "=1", "note:" + s.Notes()[0]} }

func TestLatestChoiceWinsInAnyOrder(t *testing.T) {
	members := []Member{
		{Caps: publishing(Setting{Committed: Choice{Epoch: 3, Zones: []string{"z"}}, Staged: Choice{Epoch: 9, Cleared: true}})},
		{Caps: publishing(Setting{Committed: Choice{Epoch: 5, Zones: []string{"a"}}, Staged: Choice{Epoch: 4}})},
		{Caps: publishing(Setting{Committed: Choice{Epoch: 5, Zones: []string{"b=1,:"}}})},
		{Caps: []string{"note:leader-zones:{"}},
	}
	for range 2 {
		if s := Read(members); !slices.Equal(s.Committed.Zones, []string{"b=1,:"}) || s.Staged.Given() {
			t.Errorf("read %+v", s)
		}
		slices.Reverse(members)
	}
	if s := InForce(members); s.Committed.Given() {
		t.Errorf("%+v is in force with an older member", s)
	}
}

func TestLeadersAreSpreadEvenly(t *testing.T) {
	for _, nodes := range []int{3, 6, 9} {
		var members []Member
		for i := range nodes {
			caps := publishing(Setting{Committed: Choice{Epoch: 1, Zones: []string{"0", "1"}}})
			members = append(members, Member{ID: ring.NodeID(fmt.Sprint(i)), Zone: fmt.Sprint(i % 3), Caps: caps})
		}
		r := &ring.Ring{Assignments: make([]ring.Assignment, 256)}
		for p := range r.Assignments {
			for slot := range 3 {
				r.Assignments[p].Replicas = append(r.Assignments[p].Replicas, ring.Replica{Node: members[(p+slot)%nodes].ID})
			}
		}
		order, leads := NewOrder(r, members), map[ring.NodeID]int{}
		for p, a := range r.Assignments {
			slots := order.Slots(ring.Partition(p), a.Replicas)
			leads[a.Replicas[slots[0]].Node]++
			if members[(p+slots[2])%nodes].Zone != "2" {
				t.Fatalf("%d nodes: partition %d has the order %v", nodes, p, slots)
			}
		}
		if counts := slices.Collect(maps.Values(leads)); len(counts) != nodes*2/3 || slices.Max(counts)-slices.Min(counts) > r.Q()/balanced {
			t.Errorf("%d nodes lead %v", nodes, leads)
		}
	}
}

func TestSettingKeepsItsReleasedBytes(t *testing.T) {
	const golden = `leader-zones:{"committed":{"epoch":7,"zones":["a","b"]},"staged":{"epoch":7,"cleared":true}}`
	s := Setting{Committed: Choice{Epoch: 7, Zones: []string{"a", "b"}}, Staged: Choice{Epoch: 7, Cleared: true}}
	if got := s.Notes(); !slices.Equal(got, []string{golden}) {
		t.Errorf("wrote %q", got)
	}
	for claim, want := range map[string]Setting{"leader-zones=1": s, "leader-zones=0": {}, "other=1": {}} {
		caps := []string{claim, "note:" + golden, `note:other:{"committed":{"epoch":8}}`}
		if got := InForce([]Member{{Caps: caps}}); !reflect.DeepEqual(got, want) {
			t.Errorf("with %s, read %+v", claim, got)
		}
	}
}
