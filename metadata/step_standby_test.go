package metadata

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// standbyStory begins with a cluster of one node that supports standbys.
func standbyStory(t *testing.T) *story {
	y, m := planStory(t, 1, "a"), testMember("a")
	m.Caps, m.Incarnation = []string{"exact=1", "metadata=1-6"}, m.Incarnation+1
	y.must(Join(m))
	return y
}

func (y *story) wantRole(want ring.Role) {
	y.t.Helper()
	if got := y.s.Ring.Policy.Role; got != want {
		y.t.Fatalf("role %q, want %q; %+v", got, want, y.s.Standby)
	}
}

func TestStandbyKeepsWatermarksBelowWhatItHas(t *testing.T) {
	y := standbyStory(t)
	raise := func() Command {
		return RaiseFloors([]FloorRise{{Gen: y.s.Ring.Gen(0), Time: 900}}, []ring.NodeID{nodeID("a")})
	}
	y.must(raise())
	y.must(BeginRestore("archive", "base", nil))
	gen := y.s.Ring.Gen(0)
	if y.must(BeginImport("archive", "url", 5, time.Time{}, nil, false)); y.s.Ring.Gen(0) == gen {
		t.Error("a replica that still knows the old watermark may take an import, and would skip its records")
	}
	y.refused(raise(), wire.Conflict, "may rise")
	if got := y.s.Floor(0); got != (Floor{}) {
		t.Fatalf("before the base: %+v", got)
	}
	y.must(EndImport("archive", "", 0, Segment{Number: 5, Writer: "primary", Position: 300}, true))
	y.wantRole(ring.Standby)
	if y.must(raise()); y.s.Floor(0).Time != 300 {
		t.Fatalf("on a standby: %+v", y.s.Floor(0))
	}
	y.refused(EndImport("archive", "", 6, Segment{Number: 7, Writer: "primary"}, false), wire.Conflict, "missing")
	y.refused(BeginImport("another", "", 6, time.Time{}, nil, false), wire.Refused, "records of archive")

	seen := y.s.Standby
	y.must(BeginImport("archive", "", 6, time.Time{}, nil, false))
	y.refused(Promote(seen), wire.Conflict, "meanwhile")
	y.must(Promote(y.s.Standby))
	if y.must(raise()); y.s.Floor(0).Time != 900 || y.s.Ring.Policy.Promoted == 0 {
		t.Fatalf("after the promotion: %+v, %+v", y.s.Floor(0), y.s.Ring.Policy)
	}
}

// A request of an earlier switch-over that arrives late must neither end a demotion nor undo it.
func TestLateSegmentsChangeNoRole(t *testing.T) {
	y, now := standbyStory(t), time.Unix(1e9, 0)
	y.refused(Demote(now), wire.Refused, "no archive")
	y.must(BeginArchive(Archive{ID: "archive", Stored: now}))
	end := EndImport("archive", "", 0, Segment{Number: 8, Writer: y.s.ClusterID, End: true}, false)
	takeover := EndImport("archive", "", 8, Segment{Number: 9, Writer: y.s.ClusterID, Takeover: true, Position: 300}, false)
	y.must(Demote(now))
	y.must(end)
	if y.wantRole(ring.Standby); y.s.Archive != nil {
		t.Errorf("a standby keeps tombstones for %+v", y.s.Archive)
	}
	y.must(takeover)
	if y.wantRole(ring.Primary); y.s.KeepsFrom() != 300 {
		t.Errorf("the new primary keeps tombstones for %+v", y.s.Archive)
	}
	y.must(Demote(now))
	y.step(end)
	y.step(takeover)
	y.wantRole(ring.Demoting)
}
