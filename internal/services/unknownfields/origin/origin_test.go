package origin

import (
	"testing"

	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

func TestSettingOutlastsTheMembersThatShowIt(t *testing.T) {
	const five, six, listed, runs = "workflow-journal=1", "ringcore.release=6", "services:0", "services:run:shop:0"
	member := func(caps ...string) metadata.Member { return metadata.Member{Caps: caps} }
	for name, tt := range map[string]struct {
		member  metadata.Member
		removed ring.Epoch
		chosen  string
		want    string
	}{
		"of release 5":           {member: member(five, listed, runs), want: "warn"},
		"idle under release 5":   {member: member(five, listed, "services:idle:shop:0"), want: "warn"},
		"of release 2":           {member: member("exact=1"), want: "warn"},
		"of release 6":           {member: member(six, listed, runs), want: "refuse"},
		"added with the upgrade": {member: member(five, listed), want: "refuse"},
		"on a staged member":     {member: metadata.Member{Caps: []string{five, listed, runs}, Staged: true}, want: "refuse"},
		"removed":                {member: member(five, listed, runs), removed: 9, want: "refuse"},
		"removed after its note": {member: member(six, "note:early-service:shop:0"), removed: 9, want: "refuse"},
		"chosen":                 {member: member(five, listed, runs), chosen: "refuse", want: "refuse"},
	} {
		st := &metadata.State{
			Ring: ring.New(8, 1, "a"), Members: []metadata.Member{tt.member},
			Removed: map[string]ring.Epoch{"shop": tt.removed}, UnknownFields: map[string]string{"shop": tt.chosen},
		}
		for starts := range 3 {
			if got := UnknownFields(st, "shop"); got != tt.want {
				t.Errorf("a service %s has %s after %d starts, want %s", name, got, starts, tt.want)
			}
			next := member("ringcore.release=7", listed, runs)
			for _, note := range Notes(st, []vnodes.Service{{Name: "shop"}}) {
				next.Caps = append(next.Caps, "note:"+note)
			}
			st.Members[0] = next
		}
	}
}
