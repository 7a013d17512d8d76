package control

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/node/leaderzones"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
)

// Leader zones are no metadata.Change, which an older release could not read from raft's log. They are staged beside
// State.Plan, and operators see both as one plan.

// setLeaderZones stages leader zones, or commits them at once in place of any staged ones.
func setLeaderZones(ctx context.Context, c *view.Cluster, zones []string, commit bool) error {
	if err := c.Confirm(ctx); err != nil {
		return err
	}
	st := c.Meta.State()
	choice := leaders.Choice{Epoch: st.Epoch, Zones: slices.Compact(slices.Sorted(slices.Values(zones)))}
	setting, before := leaders.Setting{Staged: choice}, st.Plan
	if commit {
		setting = leaders.Setting{Committed: choice, Staged: leaders.Choice{Epoch: st.Epoch, Cleared: true}}
		before = nil
	}
	if err := leaderzones.Check(st, before, choice.Zones); err != nil {
		return err
	}
	return chooseLeaderZones(ctx, c, setting)
}

// commitWithLeaderZones has commitChanges commit st.Plan, and then commits the leader zones that are staged with it.
func commitWithLeaderZones(ctx context.Context, c *view.Cluster, st *metadata.State, commitChanges func() error) error {
	staged := leaderzones.Staged(st)
	if !staged.Given() {
		return commitChanges()
	}
	if err := leaderzones.Check(st, st.Plan, staged.Zones); err != nil {
		return err
	}
	setting := leaders.Setting{
		Committed: leaders.Choice{Epoch: st.Epoch, Zones: staged.Zones},
		Staged:    leaders.Choice{Epoch: st.Epoch, Cleared: true},
	}
	if len(st.Plan) == 0 {
		return chooseLeaderZones(ctx, c, setting)
	}
	if err := commitChanges(); err != nil {
		return err
	}
	if err := chooseLeaderZones(ctx, c, setting); err != nil {
		return fmt.Errorf("the other changes are committed, and the leader zones may still be staged; see ringcore cluster plan: %w", err)
	}
	return nil
}

// clearLeaderZones forgets the staged leader zones.
func clearLeaderZones(ctx context.Context, c *view.Cluster) error {
	st := c.Meta.State()
	if !leaderzones.Read(st).Staged.Given() {
		return nil
	}
	return chooseLeaderZones(ctx, c, leaders.Setting{Staged: leaders.Choice{Epoch: st.Epoch, Cleared: true}})
}

// chooseLeaderZones publishes s, and fails if a concurrent choice has overridden it.
func chooseLeaderZones(ctx context.Context, c *view.Cluster, s leaders.Setting) error {
	if err := c.LeaderZones.Choose(ctx, s); err != nil {
		return err
	}
	holds := func(wanted, got leaders.Choice) bool {
		return !wanted.Given() || got.Given() && slices.Equal(wanted.Zones, got.Zones)
	}
	if now := leaderzones.Read(c.Meta.State()); !holds(s.Committed, now.Committed) || !holds(s.Staged, now.Staged) {
		return wire.Errorf(wire.Conflict, "other leader zones were set at the same time: see ringcore cluster status, and try again")
	}
	return nil
}
