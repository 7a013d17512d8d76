package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
)

// This file gathers the facts for admission.Decide. No other file of the package reads them in order to decide
// something: TestOnlyAdmissionReadsFacts sees to that.

// facts returns what holds for every request to the vnode, whose gate is g.
func (v *Vnode) facts(g *Gate, policy *ring.Policy) admission.Facts {
	return admission.Facts{
		Stopping: v.table.stopping.Load(),
		Hold:     v.table.HoldEnds() != nil,
		Role:     policy.RoleOf(v.Service.Name),
		Resize:   policy.Split.Phase,
		Phase:    g.Phase,
		Reason:   g.Reason,
		Voters:   g.voters,
	}
}

// decide returns the verdict on a request.
func (v *Vnode) decide(r *wire.Request) admission.Verdict {
	g := v.Gate()
	policy := &v.env.Rings.Ring().Policy
	f := v.facts(g, policy)
	f.Plan = g.plan(r.Gen)
	f.Unapplied = g.sole() && v.Log() != nil && v.Log().Unfinished()
	if r.Op == wire.OpCommand || r.Op == wire.OpRead {
		f.ModeChanged = r.Exact != v.exact(g, r.Call.Bucket)
		f.Conversion = v.conversionOf(policy, r.Call.Bucket)
	}
	return admission.Decide(&f, admission.Request{Kind: v.kindOf(r, &f), Exact: r.Exact, Hasty: r.Hasty, Retry: r.Call.Age > 0})
}

// decideAtStart returns the verdict on an admitted command that is about to run. Only the role is asked again: a
// retry has got past it, in case the log had its first reply.
func (v *Vnode) decideAtStart(r *wire.Request) admission.Verdict {
	f := admission.Facts{Role: v.role()}
	return admission.Decide(&f, admission.Request{Kind: v.kindOf(r, &f)})
}

// Decide returns the verdict on work that does not come as a request.
func (v *Vnode) Decide(kind admission.Kind) admission.Verdict {
	return v.decideWork(v.Gate(), kind, admission.PlanValid)
}

// DecidePlanned is Decide for work that was planned with the partition's gen.
func (v *Vnode) DecidePlanned(kind admission.Kind, gen uint64) admission.Verdict {
	g := v.Gate()
	return v.decideWork(g, kind, g.plan(gen))
}

func (v *Vnode) decideWork(g *Gate, kind admission.Kind, plan admission.Plan) admission.Verdict {
	policy := &v.env.Rings.Ring().Policy
	f := v.facts(g, policy)
	f.Plan = plan
	f.Conversion = v.conversion(policy, policy.Promoted) // the one change that concerns every bucket
	return admission.Decide(&f, admission.Request{Kind: kind})
}

// May reports whether Decide lets that kind of work run.
func (v *Vnode) May(kind admission.Kind) bool { return v.Decide(kind).Runs() }

// Decide returns the verdict of the gate alone. The slot need not be open.
func (g *Gate) Decide(kind admission.Kind) admission.Verdict {
	f := admission.Facts{Phase: g.Phase, Reason: g.Reason, Voters: g.voters}
	return admission.Decide(&f, admission.Request{Kind: kind})
}

// DecideByRole returns the verdict of the cluster's role alone.
func (v *Vnode) DecideByRole(kind admission.Kind) admission.Verdict {
	return admission.Decide(&admission.Facts{Role: v.role()}, admission.Request{Kind: kind})
}

// DecideByConversion returns the verdict that holds for all slots while any of them has yet to be converted.
func (t *Table) DecideByConversion(kind admission.Kind) admission.Verdict {
	var f admission.Facts
	if t.Ring().Policy.Pending[t.Node] != 0 {
		f.Conversion = admission.Converting
	}
	return admission.Decide(&f, admission.Request{Kind: kind})
}

// Passive reports whether the slot's records change only by imports and restores.
func (v *Vnode) Passive() bool { return v.DecideByRole(admission.Import).Runs() }

func (v *Vnode) role() ring.Role { return v.env.Rings.Ring().Policy.RoleOf(v.Service.Name) }

func (g *Gate) plan(gen uint64) admission.Plan {
	switch {
	case gen > g.Gen:
		return admission.PlanNewer
	case gen < g.rebuilt:
		return admission.PlanOutdated
	}
	return admission.PlanValid
}

// conversionOf says whether the slot is converted for the requests to a bucket.
func (v *Vnode) conversionOf(policy *ring.Policy, bucket string) admission.Conversion {
	if policy.Changed == 0 {
		return admission.Converted
	}
	var since ring.Epoch
	switch {
	case policy.Services[v.Service.Name].Falling():
		since = policy.Changed
	case v.Service.Name == v.env.Config.BucketService:
		since = policy.Buckets[bucket].Since
	}
	return v.conversion(policy, max(since, policy.Promoted))
}

// conversion says whether the slot is converted for the change that was made at the epoch since.
func (v *Vnode) conversion(policy *ring.Policy, since ring.Epoch) admission.Conversion {
	oldest, pending := policy.Pending[v.env.Node]
	switch {
	case !pending, v.ID.Fallback != "", since < oldest, since <= v.table.ConvertedTo(v.Service, v.ID.Partition):
		return admission.Converted
	case v.env.DiskFull():
		return admission.ConvertingWithoutRoom
	}
	return admission.Converting
}

func (v *Vnode) kindOf(r *wire.Request, f *admission.Facts) admission.Kind {
	switch {
	case r.Op == wire.OpCommand:
		return v.kindOfCommand(r, f)
	case r.Op == wire.OpRead && r.Exact && r.Call.Stale():
		return admission.StaleRead
	}
	return admission.KindOf(r.Op)
}

func (v *Vnode) kindOfCommand(r *wire.Request, f *admission.Facts) admission.Kind {
	switch {
	case r.Call.Imports():
		return admission.Import
	case r.Call.Flags&wire.CallRestore != 0:
		return admission.Restore
	case forCalls(r):
		return admission.Deferred
	case !f.Quiescing(), r.Call.Flags&wire.CallBatch != 0:
		return admission.Command
	case v.Service.Opens(r.Call.Body):
		return admission.Opening
	case v.Service.Ends(r.Call.Body):
		return admission.Ending
	}
	return admission.Command
}
