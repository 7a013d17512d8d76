package view

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/leaderzones"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// PlanCapability marks support for committing a plan by State.PlanBasis. Older nodes accept only
// State.PlanHash, which changes whenever a partition moves.
const PlanCapability = "plan"

// PlanHash is the hash by which people and programs commit the plan of st.
func (c *Cluster) PlanHash(st *metadata.State) string {
	if staged := leaderzones.Staged(st); staged.Given() {
		return hashWithLeaderZones(st, staged.Zones)
	}
	if c.Capability(PlanCapability) < 1 {
		return st.PlanHash()
	}
	return st.PlanBasis()
}

// LossSuffix is appended to the hash when a plan that loses data is displayed, so committing with
// that hash accepts the loss. The hash returned by staging a change never has it.
const LossSuffix = "-loses-data"

// Plan tells what the staged changes would do. What moves is sized by asking the nodes
// that hold it.
func (v *View) Plan(ctx context.Context) (admin.PlanView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.PlanView{}, err
	}
	st := c.Known()
	s := sizes{services: replicaCounts(c.Known().Services()), ring: st.Ring, of: map[ring.NodeID]nodeSizes{}}
	if len(st.Plan) > 0 || !st.Settled() {
		s.of = c.askSizes(ctx)
	}
	up := func(id ring.NodeID) bool { return id == c.Self.ID || c.Live.Up(id) }
	facts := metadata.Facts{Up: up, Size: s.step, Services: s.services}
	if slices.ContainsFunc(st.Plan, func(x metadata.Change) bool { return x.Forces() }) {
		facts.Lacks = c.incompleteCopies(ctx)
	}
	o, err := metadata.Foresee(st, facts)
	if err != nil {
		return admin.PlanView{}, err
	}
	removed := removalLosses(st, st.Plan, s.of)
	o.Losses = slices.Concat(removed, o.Losses)
	o.Warnings = slices.Concat(removed, o.Warnings)
	o.Transfers = append(o.Transfers, s.refills(o.Ring)...)
	pv := planView(st, o, up)
	if o.Partitions != st.Ring.Q() && len(st.Plan) > 0 {
		pv.Resize = c.plannedResize(ctx, st, o.Partitions, s.of)
	}
	planLeaderZones(&pv, st)
	pv.Plan = c.PlanHash(st)
	if pv.LosesData {
		pv.Plan += LossSuffix
	}
	return pv, nil
}

func planView(st *metadata.State, o *metadata.Outlook, up func(ring.NodeID) bool) admin.PlanView {
	pv := admin.PlanView{Warnings: o.Warnings, LosesData: len(o.Losses) > 0}
	for _, x := range o.Changes {
		pc := admin.PlanChange{Kind: string(x.Kind), Node: st.NameOf(x.Node), New: st.NameOf(x.New), Zone: x.Zone, About: x.Words(st.NameOf)}
		switch x.Kind {
		case metadata.ChangePartitions:
			pc.Partitions = x.Number
		case unknownfields.Name:
			pc.Service = x.Service
			pc.UnknownFields = x.UnknownFields
		case metadata.ChangeWeight:
			pc.Weight = x.Number
		case metadata.ChangeReplicas, metadata.ChangeService, metadata.ChangeRemoveService:
			pc.Service = x.Service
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
		pt := admin.PlannedTransfer{Kind: string(t.Kind), From: st.NameOf(t.From), To: st.NameOf(t.To), Partitions: t.Partitions}
		if t.Size != nil {
			pt.Records = &t.Size.Records
			pt.Bytes = &t.Size.Bytes
		}
		pv.Transfers = append(pv.Transfers, pt)
	}
	return pv
}

func percent(share float64) float64 { return math.Round(1000*share) / 10 }

// nodeSizes is the JSON reply of OpSizes: by service and partition.
type nodeSizes map[string]map[ring.Partition]host.SlotSize

// askSizes collects the sizes of this node and of all live members.
func (c *Cluster) askSizes(ctx context.Context) map[ring.NodeID]nodeSizes {
	all := askOthers[nodeSizes](ctx, c, wire.OpSizes)
	all[c.Self.ID] = c.Vnodes.Sizes()
	return all
}

// sizes holds the partition sizes reported by the nodes.
type sizes struct {
	services map[string]int // replica count by service; 0 means the cluster's
	ring     *ring.Ring
	of       map[ring.NodeID]nodeSizes
}

// step estimates the data that a step transfers, summed over the affected services. It uses the
// size at the source or, without a source, at the first replica that reported.
func (s *sizes) step(step ring.Step) (metadata.Size, bool) {
	var sum metadata.Size
	for name, n := range s.services {
		if copies := copiesRead(s.ring, name, n, host.Session{Step: step}); copies > 0 && !s.add(&sum, name, step, copies) {
			return sum, false
		}
	}
	return sum, true
}

// add adds copies of a service's data in the step's partition to sum; false if its size is unknown.
func (s *sizes) add(sum *metadata.Size, service string, step ring.Step, copies int) bool {
	size, ok := s.held(service, cmp.Or(s.services[service], ring.MaxReplicas), step)
	sum.Records += int64(copies) * size.Records
	sum.Bytes += int64(copies) * size.Bytes
	return ok
}

// refills lists, by node, the transfers that no step stands for: with next, the ring right after the commit,
// a service gains slots because it gets more replicas, or because nodes move up behind one that is forced out.
func (s *sizes) refills(next *ring.Ring) (all []metadata.TransferOutlook) {
	for _, node := range next.Nodes() {
		t := metadata.TransferOutlook{Transfer: ring.Transfer{Kind: "catch-up", To: node}, Size: new(metadata.Size)}
		known := true
		for p := range ring.Partition(next.Q()) {
			fills := false
			for name, n := range s.services {
				was := s.ring.Place(p, node)
				then := cmp.Or(next.Policy.Services[name].N, n, ring.MaxReplicas)
				step := ring.Step{Partition: p}
				copies := copiesRead(next, name, then, host.Session{Step: step, Service: name})
				if slot := next.Place(p, node); copies > 0 && slot >= 0 && slot < then && was >= cmp.Or(n, ring.MaxReplicas) {
					fills = true
					sized := s.add(t.Size, name, step, copies)
					known = known && sized
				}
			}
			if fills {
				t.Partitions++
			}
		}
		if !known {
			t.Size = nil
		}
		if t.Partitions > 0 {
			all = append(all, t)
		}
	}
	return all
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
