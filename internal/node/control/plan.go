package control

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/leaderzones"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
)

// CommitPlan commits the staged plan if it matches hash.
func (ctl *Control) CommitPlan(ctx context.Context, hash string) error {
	c, err := ctl.node.Serving()
	if err != nil {
		return err
	}
	hash, accepted := strings.CutSuffix(hash, view.LossSuffix)
	for {
		st, err := stateWithPlan(ctx, c, hash)
		if err != nil {
			return err
		}
		for _, change := range st.Plan {
			if err := cmp.Or(checkService(ctx, c, change), c.CheckResize(ctx, change)); err != nil {
				return err
			}
			if m, ok := st.Member(change.Node); ok {
				if _, err := checkReachability(ctx, c, change, &m); err != nil {
					return err // the member's reachability has changed since staging
				}
			}
		}
		if !accepted {
			if err := c.CheckLoss(ctx, st, st.Plan); err != nil {
				return err
			}
		}
		err = commitWithLeaderZones(ctx, c, st, func() error {
			act := func() error { return propose(ctx, c, st, st.Plan, metadata.CommitPlan(st.PlanHash())) }
			return damaging(c, "", mayLoseWrites(st, st.Plan, accepted), act)
		})
		if err == nil {
			awaitSettings(ctx, c, st.Plan...)
		}
		if !errors.Is(err, &wire.Error{Code: wire.Conflict}) || ctx.Err() != nil {
			return err
		} // retry: the state has changed, perhaps only by a finished transfer
	}
}

// stateWithPlan returns the latest State if its plan matches hash.
func stateWithPlan(ctx context.Context, c *view.Cluster, hash string) (*metadata.State, error) {
	is := func(st *metadata.State) bool {
		if leaderzones.Staged(st).Given() {
			return hash == c.PlanHash(st)
		}
		return hash != "" && (hash == st.PlanBasis() || hash == st.PlanHash())
	}
	st := c.Meta.State()
	if is(st) && !leaderzones.Staged(st).Given() { // raft does not compare leader zones, so those need the latest State
		return st, nil
	}
	// This node may be behind. An empty hash is always refused, and the refusal brings the latest
	// State.
	err := c.Meta.Propose(ctx, metadata.CommitPlan(""))
	st = c.Meta.State()
	if is(st) {
		return st, nil
	}
	if errors.Is(err, &wire.Error{Code: wire.Refused}) && leaderzones.Staged(st).Given() { // they are all that is staged
		return nil, wire.Errorf(wire.Conflict, "the plan or the members have changed since that plan was shown: look at the plan again, and commit that")
	}
	return nil, err
}

// ClearPlan forgets the staged plan.
func (ctl *Control) ClearPlan(ctx context.Context) error {
	c, err := ctl.node.Serving()
	if err != nil {
		return err
	}
	if err := c.Meta.Propose(ctx, metadata.ClearPlan()); err != nil {
		return err
	}
	return clearLeaderZones(ctx, c)
}
