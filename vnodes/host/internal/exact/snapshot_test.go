package exact

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// A follower whose leader falls silent before the snapshot looks for another, and is compared meanwhile.
func TestSnapshotWithoutALeader(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		g := newTestGroup("b", everybody, everybody)
		g.set.restores = nil // no snapshot begins
		g.core.Handle(&consensus.Request{Kind: consensus.Append, Flags: consensus.Oldest, Gen: 1, Term: 1, Index: 9, LogTerm: 1}, 0)
		g.heard = time.Hour
		if g.tickFollower(g.heard); !g.catchesUp(false) || g.wantedUntil > 0 {
			t.Fatalf("with a leader: catches up %v, wants one until %v", g.catchesUp(false), g.wantedUntil)
		}
		g.heard = -time.Hour
		if g.tickFollower(g.uptime()); g.catchesUp(false) || g.wantedUntil == 0 {
			t.Errorf("without: catches up %v, wants one until %v", g.catchesUp(false), g.wantedUntil)
		}
	})
}

// A lost log is recovered only when all voters are up. Its records must be compared before that.
func TestLostLogIsNoCatchUp(t *testing.T) {
	for memory, want := range map[consensus.Memory]bool{consensus.Intact: true, consensus.Lost: false} {
		g := &group{set: newGroups(nil), core: consensus.New("a", consensus.State{HardState: consensus.HardState{Memory: memory}}, 0)}
		if g.catchesUp(true) != want {
			t.Errorf("memory %v: catches up %v", memory, !want)
		}
	}
}
