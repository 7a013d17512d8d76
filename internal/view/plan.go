package view

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// PlanCapability says that a node can commit a plan by State.PlanBasis. One that cannot takes
// State.PlanHash only, which each partition that moves makes another.
const PlanCapability = "plan"

// planHash is the hash by which people and programs commit the plan of st.
func (c *Cluster) planHash(st *metadata.State) string {
	if c.Capability(PlanCapability) < 1 {
		return st.PlanHash()
	}
	return st.PlanBasis()
}

// readLoss ends the hash of a plan that loses data, where that plan is shown: whoever
// commits it by this hash has been told. The answer to a staged change has none.
const readLoss = "-loses-data"

// CommitPlan has the staged plan take place.
func (v *View) CommitPlan(ctx context.Context, hash string) error {
	c, err := v.node.Serving()
	if err != nil {
		return err
	}
	hash, accepted := strings.CutSuffix(hash, readLoss)
	for {
		st, err := c.planRead(ctx, hash)
		if err != nil {
			return err
		}
		for _, change := range st.Plan {
			if m, ok := st.Member(change.Node); ok {
				if _, err := c.judge(ctx, change, &m); err != nil {
					return err // it is back, or gone, since it was staged
				}
			}
		}
		if !accepted {
			if err := c.refuseLoss(ctx, st, st.Plan); err != nil {
				return err
			}
		}
		err = c.Meta.Propose(ctx, metadata.CommitPlan(st.PlanHash()))
		if !errors.Is(err, &wire.Error{Code: wire.Conflict}) || ctx.Err() != nil {
			return err
		} // else something has changed since st, be it only that a partition has moved
	}
}

// planRead is the newest State, if its plan is the one that was shown with hash.
func (c *Cluster) planRead(ctx context.Context, hash string) (*metadata.State, error) {
	is := func(st *metadata.State) bool { return hash != "" && (hash == st.PlanBasis() || hash == st.PlanHash()) }
	st := c.Meta.State()
	if is(st) {
		return st, nil
	}
	// Or this node is behind: no plan has an empty hash, and with the refusal comes the newest State.
	err := c.Meta.Propose(ctx, metadata.CommitPlan(""))
	if st = c.Meta.State(); is(st) {
		return st, nil
	}
	return nil, err
}

// ClearPlan forgets the staged plan.
func (v *View) ClearPlan(ctx context.Context) error {
	c, err := v.node.Serving()
	if err != nil {
		return err
	}
	return c.Meta.Propose(ctx, metadata.ClearPlan())
}

// Plan tells what the staged changes would do. What moves is sized by asking the nodes
// that hold it.
func (v *View) Plan(ctx context.Context) (admin.PlanView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.PlanView{}, err
	}
	st := c.Meta.State()
	s := sizes{services: c.Vnodes.Replicas(), n: ring.MaxReplicas, ring: st.Ring, of: map[ring.NodeID]nodeSizes{}}
	if len(st.Plan) > 0 || !st.Settled() {
		s.of = askOthers[nodeSizes](ctx, c, wire.OpSizes)
		s.of[c.Self.ID] = c.Vnodes.Sizes()
	}
	up := func(id ring.NodeID) bool { return id == c.Self.ID || c.Live.Up(id) }
	facts := metadata.Facts{Up: up, Size: s.step, Services: s.services}
	if slices.ContainsFunc(st.Plan, func(x metadata.Change) bool { return x.Forces() }) {
		facts.Lacks = c.lacking(ctx)
	}
	o, err := metadata.Foresee(st, facts)
	if err != nil {
		return admin.PlanView{}, err
	}
	pv := c.planView(o, up)
	if pv.Plan = c.planHash(st); pv.LosesData {
		pv.Plan += readLoss
	}
	return pv, nil
}

func (c *Cluster) planView(o *metadata.Outlook, up func(ring.NodeID) bool) admin.PlanView {
	pv := admin.PlanView{Warnings: o.Warnings, LosesData: len(o.Losses) > 0}
	nameIf := func(id ring.NodeID) string {
		if id == "" {
			return ""
		}
		return c.name(id)
	}
	for _, x := range o.Changes {
		pc := admin.PlanChange{Kind: string(x.Kind), Node: nameIf(x.Node), New: nameIf(x.New), Zone: x.Zone, About: x.Words(c.name)}
		switch x.Kind {
		case metadata.ChangeWeight:
			pc.Weight = x.Number
		case metadata.ChangeReplicas:
			pc.Replicas = x.Number
		}
		pv.Changes = append(pv.Changes, pc)
	}
	for _, m := range o.Members {
		pv.Members = append(pv.Members, admin.PlanMember{
			Name: m.Name, ID: string(m.ID), Up: up(m.ID),
			Now:  admin.PlanSide{Status: string(m.Status), Zone: m.Zone, Weight: m.Weight, Owned: m.Now.Owned, Slots: m.Now.Slots, Share: percent(m.ShareNow)},
			Then: admin.PlanSide{Status: string(m.StatusThen), Zone: m.ZoneThen, Weight: m.WeightThen, Owned: m.Then.Owned, Slots: m.Then.Slots, Share: percent(m.ShareThen)},
		})
	}
	for _, t := range o.Transfers {
		pt := admin.PlannedTransfer{Kind: string(t.Kind), From: nameIf(t.From), To: nameIf(t.To), Partitions: t.Partitions}
		if t.Size != nil {
			pt.Records, pt.Bytes = &t.Size.Records, &t.Size.Bytes
		}
		pv.Transfers = append(pv.Transfers, pt)
	}
	return pv
}

func percent(share float64) float64 { return math.Round(1000*share) / 10 }

// nodeSizes is the JSON reply of OpSizes: by service and partition.
type nodeSizes map[string]map[ring.Partition]host.SlotSize

// sizes is what the nodes that answered hold.
type sizes struct {
	services map[string]int // replicas; 0: n
	n        int
	ring     *ring.Ring
	of       map[ring.NodeID]nodeSizes
}

// step is how much a step brings: what the source has, or the first replica that tells,
// of the services that it concerns.
func (s *sizes) step(step ring.Step) (metadata.Size, bool) {
	var sum metadata.Size
	for name, n := range s.services {
		if n == 0 {
			n = s.n
		}
		if step.Slot >= n || step.Kind == ring.StepSwap && step.Other < n {
			continue // its records are not there, or with both already
		}
		size, ok := s.held(name, n, step)
		if !ok {
			return sum, false
		}
		sum.Records += size.Records
		sum.Bytes += size.Bytes
	}
	return sum, true
}

func (s *sizes) held(service string, n int, step ring.Step) (host.SlotSize, bool) {
	if step.From != "" {
		size, ok := s.of[step.From][service][step.Partition]
		return size, ok
	}
	for _, x := range s.ring.Replicas(step.Partition, n) {
		if size, ok := s.of[x.Node][service][step.Partition]; ok {
			return size, true
		}
	}
	return host.SlotSize{}, false
}
