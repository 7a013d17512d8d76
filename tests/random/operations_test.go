package random

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

var errNoNode = errors.New("no member runs")

// ctx bounds one request of the operator.
func (r *run) ctx() context.Context {
	ctx, cancel := context.WithTimeout(r.t.Context(), r.promised(10*time.Second))
	r.t.Cleanup(cancel)
	return ctx
}

// stage adds a change to the plan, and waits until all running members have it.
func (r *run) stage(req admin.ChangeRequest) {
	r.insist("stage "+describe(req), func(at *node.Node) error {
		_, err := at.Admin().Change(r.ctx(), req)
		return err
	})
	r.awaitPlan()
}

func (r *run) awaitPlan() {
	testcluster.Eventually(r.t, "all have the plan", func() error {
		for _, m := range r.members {
			if n := r.c.Named(m.Name()); n != nil && len(n.Parts().Meta.State().Plan) == 0 {
				return fmt.Errorf("%s has none", n.Name())
			}
		}
		return nil
	})
}

// commitPlan commits the plan without asking whether its members answer, as when one fails right after that
// check. It succeeds if an earlier attempt has.
func (r *run) commitPlan(at *node.Node) error {
	parts := at.Parts()
	if parts == nil {
		return errNoNode
	}
	if len(parts.Meta.State().Plan) == 0 {
		// After a power failure that may be a State from before the plan. The leader's refusal brings the latest.
		err := parts.Meta.Propose(r.ctx(), metadata.CommitPlan(""))
		if !errors.Is(err, ringcore.ErrConflict) && !errors.Is(err, ringcore.ErrRefused) {
			return err
		}
	}
	st := parts.Meta.State()
	if len(st.Plan) == 0 {
		return nil
	}
	return parts.Meta.Propose(r.ctx(), metadata.CommitPlan(st.PlanHash()))
}

// change makes a change of the ring, perhaps under a fault.
func (r *run) change(req admin.ChangeRequest) {
	r.stage(req)
	r.underFaults("commit the plan", r.commitPlan)
}

// commit makes a change of the ring without a new fault.
func (r *run) commit(req admin.ChangeRequest) {
	r.stage(req)
	r.insist("commit the plan", r.commitPlan)
}

func describe(req admin.ChangeRequest) string {
	words := []any{req.Kind, req.Node + req.Old + req.Service, req.New}
	switch {
	case req.Replicas != nil:
		words = append(words, "replicas", *req.Replicas)
	case req.Partitions != nil:
		words = append(words, "partitions", *req.Partitions)
	case req.Weight != nil:
		words = append(words, "weight", *req.Weight)
	case req.Zone != nil:
		words = append(words, "zone", *req.Zone)
	}
	return fmt.Sprint(slices.DeleteFunc(words, func(w any) bool { return w == "" }))
}

// stageJoin starts a node whose join waits in the plan.
func (r *run) stageJoin(opts ...testcluster.Option) *node.Node {
	emptyClusters.Add(1)
	n := r.c.StageJoin(r.running(), opts...)
	emptyClusters.Add(-1)
	r.members = append(r.members, n)
	r.awaitPlan()
	return n
}

func (r *run) join() {
	if r.rand.IntN(2) == 0 {
		r.stageJoin()
		r.underFaults("commit the plan", r.commitPlan)
		return
	}
	n, err := r.c.TryOpen() // a fault may strike in the middle of its admission
	r.c.Must(err)
	r.members = append(r.members, n)
	r.sleep(100*time.Microsecond, time.Second)
	r.fault()
	r.holdBriefly()
}

func (r *run) leave() {
	n := r.member()
	r.stage(admin.ChangeRequest{Kind: "leave", Node: n.Name()})
	r.letGo(n)
}

func (r *run) replace() {
	old := r.member()
	r.stage(admin.ChangeRequest{Kind: "replace", Old: old.Name(), New: r.stageJoin().Name()})
	r.letGo(old)
}

// letGo commits a plan in which n leaves.
func (r *run) letGo(n *node.Node) {
	r.dropMember(n)
	r.leaving = append(r.leaving, n)
	r.underFaults("commit the plan", r.commitPlan)
}

// loseMember turns a member off for good.
func (r *run) loseMember() *node.Node {
	lost := r.member()
	r.c.Kill(lost)
	r.dropMember(lost)
	return lost
}

func (r *run) forceRemove() {
	lost := r.loseMember()
	r.change(admin.ChangeRequest{Kind: "force-remove", Node: lost.Name(), Stopped: new(true)})
}

// forceRemoveWithAnotherDown checks that three of five replicas serve after the removal.
func (r *run) forceRemoveWithAnotherDown() {
	lost := r.loseMember()
	other := r.member()
	r.c.Kill(other)
	r.hold(detectionTime)
	if st := r.running().Parts().Meta.State(); !r.hasVoters(st) {
		r.recover()
	}
	r.commit(admin.ChangeRequest{Kind: "force-remove", Node: lost.Name(), Stopped: new(true)})
	defer r.startProbes("after a forced removal", r.c.Others(other))()
	r.hold(10 * time.Second)
}

// hasVoters reports whether a majority of raft's voters runs.
func (r *run) hasVoters(st *metadata.State) bool {
	lead := 0
	for _, m := range st.Members {
		if m.Voter && r.c.Named(m.Name) != nil {
			lead++
		} else if m.Voter {
			lead--
		}
	}
	return lead > 0
}

func (r *run) forceReplace() {
	lost := r.member()
	successor := r.stageJoin()
	r.c.Kill(lost)
	r.dropMember(lost)
	r.change(admin.ChangeRequest{Kind: "force-replace", Old: lost.Name(), New: successor.Name(), Stopped: new(true)})
}

func (r *run) weightOrZone() {
	req := admin.ChangeRequest{Kind: "set", Node: r.member().Name()}
	st := r.running().Parts().Meta.State()
	m, _ := st.MemberByName(req.Node)
	if r.rand.IntN(2) == 0 {
		req.Weight = new(r.otherThan(m.Weight, 3))
	} else {
		req.Zone = new(testcluster.Pick(r.rand, slices.DeleteFunc(r.zonesFor(r.c.Named(req.Node)), func(z string) bool { return z == m.Zone })))
	}
	r.change(req)
}

// otherThan returns a number from 1 to most that is not now, and 3 more often than the others.
func (r *run) otherThan(now, most int) int {
	return testcluster.Pick(r.rand, slices.DeleteFunc([]int{1, 2, 3, 3, 3, 4, 5}, func(n int) bool { return n == now || n > most }))
}

func (r *run) mostReplicas() int {
	most := r.replicas
	for _, n := range r.services {
		most = max(most, n)
	}
	return most
}

// setReplicas changes the cluster's count, which is never below that of a service.
func (r *run) setReplicas() {
	n := r.otherThan(r.replicas, len(r.members))
	for _, own := range r.services {
		n = max(n, own)
	}
	if n != r.replicas {
		r.replicas, r.single = n, r.single || n == 1
		r.change(admin.ChangeRequest{Kind: "set", Replicas: &n})
	}
}

func (r *run) setServiceReplicas() {
	name := testcluster.Pick(r.rand, services()).Name
	now, own := r.services[name]
	if !own {
		now = r.replicas
	}
	if most := min(r.replicas, len(r.members)); most > 1 {
		n := r.otherThan(now, most)
		r.services[name], r.single = n, r.single || n == 1
		r.change(admin.ChangeRequest{Kind: "set", Service: name, Replicas: &n})
	}
}

func (r *run) switchBucket() {
	for range 1 + r.rand.IntN(2) {
		exact := !r.running().Parts().Meta.Ring().Exact(workload.SwitchingBucket)
		r.underFaults(fmt.Sprint("set exact=", exact), func(at *node.Node) error {
			parts := at.Parts()
			if parts == nil {
				return errNoNode
			}
			return parts.Meta.Propose(r.ctx(), metadata.Bucket(workload.SwitchingBucket, wire.BucketChange{Exact: new(wire.SwitchOf(exact))}))
		})
		r.converge()
		r.hold(time.Second)
	}
}

// drain restarts a node as a rolling restart does. No request at the others may fail.
func (r *run) drain() {
	n := r.running()
	if min(r.replicas, len(r.members)) >= 3 {
		defer r.startProbes("through a drain and a restart", r.c.Others(n))()
	}
	r.c.Logf("drain %s: %v", n.Name(), n.Admin().Drain(r.ctx(), true))
	r.holdBriefly()
	r.c.Restart(n)
	r.hold(time.Second)
}

// markDown tells the cluster that a dead node is down, and then lets it return.
func (r *run) markDown() {
	n := r.member()
	r.c.Kill(n)
	r.commit(admin.ChangeRequest{Kind: "down", Node: n.Name()})
	r.holdBriefly()
}

func (r *run) repair() {
	name := r.member().Name()
	r.underFaults("repair "+name, func(at *node.Node) error {
		_, err := at.Admin().Repair(r.ctx(), admin.RepairRequest{Node: name})
		return err
	})
}

// holdCapability lets a node offer less, as an older version would.
func (r *run) holdCapability() {
	n, hold := r.member(), testcluster.Pick(r.rand, []map[string]int{
		{codec.ProgramCapability: 1},
		{codec.BrowseCapability: 0},
		{view.ObserveCapability: 0},
		{view.PlanCapability: 0},
		{taskcall.Capability: 1},
	})
	r.c.Logf("%s holds %v", n.Name(), hold)
	r.c.Restart(n, func(s *testcluster.Spec) { s.Hold = hold })
	r.fault()
	r.holdBriefly()
	r.recover()
	r.c.Restart(n, func(s *testcluster.Spec) { s.Hold = nil })
}

// rollBack restarts some or all nodes with a program that lacks the services, and joins another such node.
// No record of theirs may be missing when they are back.
func (r *run) rollBack() {
	some := r.members[:min(len(r.members), 1+r.rand.IntN(2*len(r.members)))]
	for _, n := range some {
		r.c.Restart(n, testcluster.Services())
		r.sleep(10*time.Millisecond, 2*time.Second)
	}
	joiner, err := r.c.TryOpen(testcluster.Services())
	r.c.Must(err)
	r.members = append(r.members, joiner)
	r.hold(testcluster.Between(r.rand, 5*time.Second, time.Minute))
	if s, err := r.running().Admin().Status(r.ctx()); err == nil && s.Healthy {
		r.t.Errorf("%s says healthy, while nodes lack the services", s.Node)
	}
	if parts := joiner.Parts(); parts != nil && slices.ContainsFunc(parts.Meta.Ring().Assignments, func(a ring.Assignment) bool {
		return slices.ContainsFunc(a.Replicas, func(x ring.Replica) bool { return x.Node == joiner.Info().ID })
	}) {
		r.t.Errorf("a slot has moved to %s, without the records of the services that it lacks", joiner.Name())
	}
	for _, n := range append(slices.Clone(some), joiner) {
		_, err := r.c.TryRestart(n, testcluster.Services(services()...))
		r.c.Must(err)
		r.sleep(10*time.Millisecond, 2*time.Second)
	}
}

// extraService starts one node with a new service, takes that back, and removes the service from the cluster.
func (r *run) extraService() {
	n, extra := r.member(), testcluster.Pick(r.rand, services())
	extra.Name = "extra"
	r.c.Restart(n, testcluster.Services(append(services(), extra)...))
	r.holdBriefly()
	r.c.Restart(n, testcluster.Services(services()...))
	r.change(admin.ChangeRequest{Kind: "remove-service", Service: extra.Name, AcceptLoss: true})
}
