package random

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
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
		for _, m := range r.Members() {
			if n := r.c.Named(m.Name()); n != nil && len(n.Parts().Meta.State().Plan) == 0 {
				return fmt.Errorf("%s has none", n.Name())
			}
		}
		return nil
	})
}

// commit makes a change of the ring without a new fault.
func (r *run) commit(req admin.ChangeRequest) {
	r.stage(req)
	r.insist("commit the plan", r.CommitPlan)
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
	r.AddMember(n)
	r.awaitPlan()
	return n
}

// loseMember turns a member off for good.
func (r *run) loseMember() *node.Node {
	lost := r.member()
	r.c.Kill(lost)
	r.DropMember(lost)
	return lost
}

// forceRemoveWithAnotherDown checks that three of five replicas serve after the removal.
func (r *run) forceRemoveWithAnotherDown() {
	lost := r.loseMember()
	other := r.member()
	r.c.Kill(other)
	r.hold(detectionTime)
	if st := r.running().Parts().Meta.State(); !r.hasVoters(st) {
		r.EndFaults()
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

// drain restarts a node as a rolling restart does. No request at the others may fail.
func (r *run) drain() {
	n := r.running()
	if min(r.Replicas, len(r.Members())) >= 3 {
		defer r.startProbes("through a drain and a restart", r.c.Others(n))()
	}
	r.c.Logf("drain %s: %v", n.Name(), n.Admin().Drain(r.ctx(), true))
	r.holdBriefly()
	r.c.Restart(n)
	r.hold(time.Second)
}

// rollBack restarts some or all nodes with a program that lacks the services, and joins another such node.
// No record of theirs may be missing when they are back.
func (r *run) rollBack() {
	some := r.Members()[:min(len(r.Members()), 1+r.rand.IntN(2*len(r.Members())))]
	for _, n := range some {
		r.c.Restart(n, testcluster.Services())
		r.sleep(10*time.Millisecond, 2*time.Second)
	}
	joiner, err := r.c.TryOpen(testcluster.Services())
	r.c.Must(err)
	r.AddMember(joiner)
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
