package view

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// censusOfFive has the members n1 to n5, with the ids 1 to 5. The first three hold all eight partitions.
func censusOfFive(down ...ring.NodeID) *census {
	c := &census{
		self: "1", state: &metadata.State{Ring: ring.New(8, 3, "1")}, services: []metadata.Service{{Name: "s"}},
		up:      func(id ring.NodeID) bool { return !slices.Contains(down, id) },
		reports: make(map[ring.NodeID]nodeStatus),
	}
	for p := range c.state.Ring.Assignments {
		c.state.Ring.Assignments[p].Replicas = []ring.Replica{{Node: "1"}, {Node: "2"}, {Node: "3"}}
	}
	caps := []string{fmt.Sprint(release.Capability, "=", release.Current)}
	for _, id := range []ring.NodeID{"1", "2", "3", "4", "5"} {
		c.state.Members = append(c.state.Members, metadata.Member{ID: id, Name: "n" + string(id), Status: metadata.StatusValid, Weight: 1, Caps: caps})
		if c.up(id) {
			c.reports[id] = nodeStatus{}
		}
	}
	return c
}

func TestCensusJudgesMajorities(t *testing.T) {
	behind := censusOfFive()
	behind.reports["3"] = nodeStatus{Condition: host.Condition{Slots: []host.SilentSlots{{Service: "s", State: host.Behind, Partitions: []ring.Partition{4}}}}}
	for name, x := range map[string]struct {
		c               *census
		needed          []string // with their numbers of partitions
		short, minority int
	}{
		"all up":     {c: censusOfFive()},
		"one down":   {c: censusOfFive("3"), needed: []string{"n1 8", "n2 8"}, short: 8},
		"two down":   {c: censusOfFive("2", "3"), short: 8, minority: 8},
		"one behind": {c: behind, needed: []string{"n1 1", "n2 1"}},
	} {
		var needed []string
		for _, n := range x.c.needed() {
			needed = append(needed, fmt.Sprint(n.Node, " ", n.Partitions))
		}
		live := x.c.availability(nil)
		if !slices.Equal(needed, x.needed) || live.Short != x.short || len(live.Minority) != x.minority {
			t.Errorf("%s: needed %q, %+v", name, needed, live)
		}
	}
}

func TestWarningsPassBetweenReleases(t *testing.T) {
	var own, received, fromOlder nodeStatus
	var atOlder struct{ Warnings []string }
	own.warn("tls", "renew it")
	sent, err := json.Marshal(own.withTexts())
	if err != nil {
		t.Fatal(err)
	}
	for into, body := range map[any][]byte{&received: sent, &atOlder: sent, &fromOlder: []byte(`{"warnings":["mend it"]}`)} {
		if err := json.Unmarshal(body, into); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(atOlder.Warnings, []string{"renew it"}) {
		t.Errorf("an older node reads %q", atOlder.Warnings)
	}
	c := censusOfFive()
	c.reports["2"] = received
	c.reports["3"] = fromOlder
	want := []admin.Finding{warningOf("tls", "n2", "n2: renew it"), warningOf("other", "n3", "n3: mend it")}
	if got := c.nodeWarnings(); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestThreeAbleMembersReportFindings(t *testing.T) {
	mixed := censusOfFive()
	mixed.state.Members[1].Caps = []string{release.Capability + "=6"}
	for c, fourth := range map[*census]bool{censusOfFive(): false, censusOfFive("2"): true, mixed: true} {
		for id, want := range map[ring.NodeID]bool{"1": true, "3": true, "4": fourth, "5": false} {
			if got := isReporter(c.state, id, c.up); got != want {
				t.Errorf("n%s reports: %v, while n2 is up: %v, with %q", id, got, c.up("2"), c.state.Members[1].Caps)
			}
		}
	}
}
