package disturbance

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// afterReady is how long the manual has an operator wait after a node is ready, before stopping the next.
const afterReady = 3 * time.Second

var deploys = []Row{
	{Name: "restart", Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Hinders, Ends: One, begin: func(s *scene) {
		s.shutDown(s.victim)
		_, _ = s.c.TryRestart(s.victim) // it may fail on another fault; Heal tries again
	}},
	{Name: "shutdown", Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Fails, Ends: One, Lasts: 35 * time.Second, begin: func(s *scene) {
		s.shutDown(s.victim)
	}},
	{Name: "stops host by host", Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Disrupts, Ends: All, begin: func(s *scene) {
		for _, n := range s.fromVictimOn() {
			s.shutDown(n)
			time.Sleep(afterReady)
		}
	}},
	rollout("rolling restart", 0, func(s *scene) { s.rollOut(s.do, func(*Release) {}) }),
	{
		Name: "pause around a rolling restart", Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Disrupts, Ends: One,
		begin: func(s *scene) {
			s.setPaused(s.do, true)
			s.rollOut(s.do, func(*Release) {})
			s.setPaused(s.do, false)
		},
	},
	rollout("tasks move between nodes and workers", Releases, func(s *scene) {
		move := func(r *Release) { r.TasksMoved = !r.TasksMoved }
		s.rollOut(s.do, move)
		s.rollOut(s.atHeal, move)
	}),
	rollout("last limit goes and returns", Releases, func(s *scene) {
		s.rollOut(s.do, func(r *Release) { r.LacksLimits = true })
		s.rollOut(s.atHeal, func(r *Release) { r.LacksLimits = false })
	}),
	rollout("upgrade of Ringcore", 0, func(s *scene) {
		s.rollOut(s.do, func(r *Release) { r.holds = holdsOfTheLastUpgrade() })
		s.rollOut(s.do, func(r *Release) { r.holds = nil })
	}),
	rollout("rollback of Ringcore", 0, func(s *scene) {
		s.rollOut(s.do, func(r *Release) { r.holds = holdsOfTheLastUpgrade() })
		s.rollOut(s.atHeal, func(r *Release) { r.holds = nil })
	}),
	{Name: "held capability", Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Hinders, Ends: One, begin: holdCapability},
	{
		Name: "new service and its removal", Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Hinders, Ends: One,
		Routes: []string{"POST /v1/cluster/remove-service"}, begin: func(s *scene) {
			s.rollOut(s.do, func(r *Release) { r.HasNewcomer = true })
			s.do("write to the new service", func(at *node.Node) error { return s.touch(at, newcomer, spareKey) })
			s.rollOut(s.do, func(r *Release) { r.HasNewcomer = false })
			s.do("remove the new service", func(at *node.Node) error {
				latest, err := s.latestState(at)
				if err != nil {
					return err
				}
				if _, registered := latest.Service(newcomer); !registered {
					return nil
				}
				return s.posting("/v1/cluster/remove-service", admin.ChangeRequest{Service: newcomer, AcceptLoss: true, Commit: true})(at)
			})
		},
	},
	{
		Name: "rollback to a release without the services", Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Disrupts, Ends: All,
		begin: func(s *scene) {
			s.rollOut(s.do, func(r *Release) { r.LacksServices = true })
			s.rollOut(s.atHeal, func(r *Release) { r.LacksServices = false })
		},
	},
	rollout("restart with a release whose Lead fails", Releases|TwoReplicas, deployFailingLead),
	{Name: "deploy of a worker", Kind: Deploys, Planned: true, Hits: Worker, begin: func(s *scene) { s.worker.Restart() }},
}

func rollout(name string, needs Needs, begin func(*scene)) Row {
	return Row{Name: name, Kind: Deploys, Planned: true, Hits: AnyNode, Reach: Hinders, Ends: One, Needs: needs, begin: begin}
}

// when is scene.do or scene.atHeal.
type when func(what string, take func(at *node.Node) error)

// shutDown stops a node as its service manager does.
func (s *scene) shutDown(n *node.Node) {
	if err := s.c.TryShutdown(n); err != nil {
		s.noteFailure(fmt.Errorf("shut down %s: %w", n.Name(), err))
	}
}

// fromVictimOn returns the members, with the victim first.
func (s *scene) fromVictimOn() []*node.Node {
	members := s.Members()
	first := max(slices.IndexFunc(members, func(n *node.Node) bool { return n.Name() == s.victim.Name() }), 0)
	return slices.Concat(members[first:], members[:first])
}

// rollOut restarts one member after another with a changed release, as Kubernetes does: the next one stops once the last is
// ready. A member that is down gets the release when it starts. One that is leaving gets it too, since it can hand over only
// the services that it runs.
func (s *scene) rollOut(take when, change func(*Release)) {
	var left []*node.Node // left[0] was restarted last, and is nil at first; the others await their turn
	take("roll a release out", func(*node.Node) error {
		if left == nil {
			s.program.changeRelease(change)
			left = slices.Concat([]*node.Node{nil}, s.fromVictimOn(), s.leaving)
		}
		for {
			if err := s.awaitReady(left[0]); err != nil {
				return err
			}
			if len(left) == 1 {
				return nil
			}
			left = left[1:]
			s.restartIfRunning(left[0])
		}
	})
}

func (s *scene) restartIfRunning(n *node.Node) {
	if s.c.Named(n.Name()) != nil {
		s.shutDown(n)
		_, _ = s.c.TryRestart(n) // it may fail on another fault; Heal tries again
	}
}

// awaitReady waits for the readiness probe of a node that has been restarted, unless that is nil or down.
func (s *scene) awaitReady(restarted *node.Node) error {
	if restarted == nil {
		return nil
	}
	err := testcluster.TryWithin(s.t, s.atDistance(operatorPatience), restarted.Name()+" is ready", func() error {
		n := s.c.Named(restarted.Name())
		if n == nil {
			return nil
		}
		if n.Parts() == nil {
			return errors.New("it is starting")
		}
		if ready, checks := n.Admin().Ready(); !ready {
			return fmt.Errorf("%+v", slices.DeleteFunc(checks, func(c admin.Check) bool { return c.OK }))
		}
		return nil
	})
	if err == nil {
		time.Sleep(afterReady)
	}
	return err
}

// deployFailingLead rolls a bad release out until a node does not get ready. Heal rolls it back on the nodes that it has reached.
func deployFailingLead(s *scene) {
	var reached []*node.Node
	s.program.changeRelease(func(r *Release) { r.LeadFails = true })
	for _, n := range s.fromVictimOn() {
		reached = append(reached, n)
		s.restartIfRunning(n)
		if err := s.awaitReady(n); err != nil {
			break
		}
	}
	s.program.changeRelease(func(r *Release) { r.LeadFails = false })
	for _, n := range reached {
		s.atHeal("roll the release back", func(*node.Node) error {
			s.restartIfRunning(n)
			return nil
		})
		s.atHeal("wait for the rollback", func(*node.Node) error { return s.awaitReady(n) })
	}
}

// holdsOfTheLastUpgrade returns the holds that take back the newest release that has brought capabilities. A simulation has
// only one build of Ringcore, so a node with these holds stands for the release before. make compat runs the real one.
func holdsOfTheLastUpgrade() map[string]int {
	newest := release.Features[len(release.Features)-1].Release
	holds := make(map[string]int)
	for _, f := range release.Features {
		if f.Release == newest && f.Effect != release.Permanent {
			holds[f.Name] = release.Supported(newest-1, f.Name)
		}
	}
	return holds
}

// holdCapability lets one node offer less, as a much older release would.
func holdCapability(s *scene) {
	holds := testcluster.Pick(s.rand, []map[string]int{
		{codec.ProgramCapability: 1},
		{codec.BrowseCapability: 0},
		{view.ObserveCapability: 0},
		{view.PlanCapability: 0},
		{taskcall.Capability: 1},
	})
	s.c.Logf("%s holds %v", s.victim.Name(), holds)
	s.program.setHolds(s.victim.Name(), holds)
	s.restartIfRunning(s.victim)
	s.atHeal("end the hold", func(*node.Node) error {
		if err := s.awaitReady(s.victim); err != nil {
			return err
		}
		s.program.setHolds(s.victim.Name(), nil)
		s.restartIfRunning(s.victim)
		return nil
	})
}
