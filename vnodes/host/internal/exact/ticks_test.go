package exact

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/vnodes/consensus"
)

// busyGroups returns so many groups that have only routine work to do.
func busyGroups(n int) (gs *Groups, all []*group) {
	gs = newGroups(nil)
	for i := range n {
		g := &group{set: gs, stagger: i}
		g.urgent.Store(int64(never))
		gs.tickSoon(g)
		all = append(all, g)
	}
	return gs, all
}

func TestBusyGroupsAreTickedInRotation(t *testing.T) {
	for groups, period := range map[int]time.Duration{1: busyTick, tickGroups: busyTick, 4 * tickGroups: 4 * busyTick, 4096: idleTick} {
		gs, all := busyGroups(groups)
		ticks, rounds := map[*group]int{}, int(period/busyTick)
		for round := range 3 * rounds {
			due := gs.takeDue(round, 0)
			if len(due) > groups/rounds+1 {
				t.Errorf("%d of %d groups are ticked at once", len(due), groups)
			}
			for _, g := range due {
				ticks[g]++
				gs.tickSoon(g)
			}
		}
		if gs.period() != period || slices.ContainsFunc(all, func(g *group) bool { return ticks[g] != 3 }) {
			t.Errorf("not all of %d groups are ticked every %v; the period is %v", groups, period, gs.period())
		}
	}
}

func TestUrgentGroupDoesNotWaitForTheRotation(t *testing.T) {
	gs, all := busyGroups(1024)
	g := all[5]
	g.urgent.Store(int64(time.Second))
	if slices.Contains(gs.takeDue(0, time.Second-1), g) || !slices.Contains(gs.takeDue(1, time.Second), g) {
		t.Error("the group was not ticked when it became urgent")
	}
}

// newTestLeader returns a ready leader whose followers have all its entries.
func newTestLeader(t *testing.T) *group {
	t.Helper()
	g := newTestGroup("a", everybody, everybody)
	g.core.Fitness = consensus.Fit
	g.core.Campaign(0)
	for range 4 {
		save := g.core.Unsaved()
		g.core.Saved(save.Receipt())
		for _, e := range g.core.Outbox(nil, 0) {
			g.core.Receive(&e, &consensus.Response{OK: true, Term: g.core.Hard().Term, Leader: consensus.None})
		}
	}
	if !g.core.Ready() {
		t.Fatal("not elected")
	}
	return g
}

func TestWhatIsUrgent(t *testing.T) {
	const now = time.Minute
	refuse := func(g *group) {
		g.core.Propose(1, []byte{})
		g.core.Failed(&g.core.Outbox(nil, now)[0])
	}
	for name, c := range map[string]struct {
		change func(*group)
		want   time.Duration
	}{
		"a leader":            {func(*group) {}, never},
		"a follower":          {func(g *group) { g.core.StepDown() }, never},
		"a waiting command":   {func(g *group) { g.waiters = []waiter{{at: now}} }, now + busyTick},
		"held requests":       {func(g *group) { g.holds = true }, 0},
		"a hand-over":         {func(g *group) { g.core.HandOver(1) }, 0},
		"an unfit leader":     {func(g *group) { g.core.Fitness = consensus.Unfit }, 0},
		"an election":         {func(g *group) { g.core.StepDown(); g.wantLeader(now) }, 0},
		"a failed request":    {refuse, 0},
		"a node that is down": {func(g *group) { refuse(g); g.Config.Up = newTestGroup("a", nil, nil).Config.Up }, never},
	} {
		g := newTestLeader(t)
		c.change(g)
		if got := g.urgentAt(now); got != c.want {
			t.Errorf("%s: urgent at %v, want %v", name, got, c.want)
		}
	}
}
