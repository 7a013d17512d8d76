package disturbance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
)

const (
	commitRoute = "POST /v1/cluster/commit"
	joinRoute   = "POST /v1/cluster/join"
	setRoute    = "POST /v1/cluster/set"

	// longDead is how long a node has been down when an operator gives it up. The others have long taken over.
	longDead = 30 * time.Second
)

var changes = []Row{
	{Name: "join", Kind: Changes, Planned: true, Needs: RoomForANode, begin: join},
	{Name: "staged join", Kind: Changes, Planned: true, Needs: RoomForANode, Routes: []string{joinRoute, commitRoute}, begin: func(s *scene) {
		joiner := s.stageJoin()
		s.commit()
		s.endPause(joiner)
	}},
	{Name: "leave", Kind: Changes, Planned: true, Hits: AnyNode, Needs: SpareNode, Routes: []string{"POST /v1/cluster/leave"}, begin: func(s *scene) {
		s.change(admin.ChangeRequest{Kind: "leave", Node: s.victim.Name()})
		s.then(func() { s.Retire(s.victim) })
	}},
	{Name: "leave on stop", Kind: Changes, Planned: true, Needs: RoomForANode, begin: leaveOnStop},
	{Name: "replace", Kind: Changes, Planned: true, Hits: AnyNode, Routes: []string{"POST /v1/cluster/replace"}, begin: func(s *scene) {
		successor := s.stageJoin()
		s.change(admin.ChangeRequest{Kind: "replace", Old: s.victim.Name(), New: successor.Name()})
		s.then(func() { s.Retire(s.victim) })
		s.endPause(successor)
	}},
	{
		Name: "force-remove", Kind: Changes, Hits: AnyNode, Reach: Fails, Erases: One, LosesVoter: true, Needs: SpareNode,
		Routes: []string{"POST /v1/cluster/force-remove"}, begin: func(s *scene) {
			s.loseVictim()
			s.change(admin.ChangeRequest{Kind: "force-remove", Node: s.victim.Name(), Stopped: new(true)})
		},
	},
	{
		Name: "force-replace", Kind: Changes, Hits: AnyNode, Reach: Fails, Erases: One, LosesVoter: true, Needs: ThreeNodes,
		Routes: []string{"POST /v1/cluster/force-replace"}, begin: func(s *scene) {
			s.loseVictim()
			successor := s.stageJoin()
			s.change(admin.ChangeRequest{Kind: "force-replace", Old: s.victim.Name(), New: successor.Name(), Stopped: new(true)})
			s.endPause(successor)
		},
	},
	{Name: "marked down", Kind: Changes, Hits: AnyNode, Reach: Fails, Ends: One, Needs: ThreeNodes, Routes: []string{"POST /v1/cluster/down"}, begin: markDown},
	setting("weight", AnyNode, 0, setWeight),
	setting("zone", AnyNode, 0, setZone),
	setting("leader zones", AnyNode, 0, setLeaderZones),
	setting("more replicas", 0, RoomForAReplica, func(s *scene) { s.setReplicas(s.Replicas + 1) }),
	setting("fewer replicas", 0, TwoReplicas, func(s *scene) { s.setReplicas(s.Replicas - 1) }),
	setting("replicas of a service", 0, TwoReplicas, func(s *scene) {
		service := testcluster.Pick(s.rand, s.services())
		s.setServiceReplicas(service, otherThan(s, s.replicasOf(service), s.Replicas))
	}),
	setting("replicas of another service", 0, TwoReplicas, func(s *scene) {
		s.setServiceReplicas(Bystander, 1)
		s.do("the change ends", func(*node.Node) error { return s.checkRest() })
		s.then(func() { time.Sleep(5 * time.Second) })
		s.setServiceReplicas(Bystander, s.Replicas)
	}),
	setting("resize", 0, RoomForPartitions, func(s *scene) {
		s.change(admin.ChangeRequest{Kind: "set", Partitions: new(2 * s.partitions())})
		s.atHeal("the resize ends", func(*node.Node) error { return s.checkRest() })
	}),
	setting("cancelled resize", 0, RoomForPartitions, func(s *scene) {
		before := s.partitions()
		s.change(admin.ChangeRequest{Kind: "set", Partitions: new(2 * before)})
		s.then(func() { time.Sleep(s.between(time.Millisecond, time.Second)) })
		s.do("cancel the resize", func(at *node.Node) error {
			_ = s.posting("/v1/cluster/set", admin.ChangeRequest{Partitions: &before, Commit: true})(at) // it may be too late
			return nil
		})
		s.atHeal("the resize ends", func(*node.Node) error { return s.checkRest() })
	}),
	{Name: "cleared plan", Kind: Changes, Planned: true, Hits: AnyNode, Routes: []string{"DELETE /v1/cluster/plan"}, begin: func(s *scene) {
		s.stage(admin.ChangeRequest{Kind: "set", Node: s.victim.Name(), Weight: new(9)})
		s.do("clear the plan", func(at *node.Node) error { return s.send(at, http.MethodDelete, "/v1/cluster/plan", nil, nil) })
	}},
}

func setting(name string, hits Roles, needs Needs, begin func(*scene)) Row {
	return Row{Name: name, Kind: Changes, Planned: true, Hits: hits, Needs: needs, Routes: []string{setRoute}, begin: begin}
}

// join starts a node whose seeds are the running ones, and does not wait for it.
func join(s *scene) {
	s.do("start a node that joins", func(*node.Node) error {
		n, err := s.c.TryOpen()
		if err == nil {
			s.AddMember(n)
		}
		return err
	})
}

// leaveOnStop has a node with Config.LeaveOnStop join, take its share, and get its stop signal.
func leaveOnStop(s *scene) {
	var pod *node.Node
	s.do("start a node that will leave at its stop", func(*node.Node) (err error) {
		pod, err = s.c.TryOpen(func(spec *testcluster.Spec) { spec.LeaveOnStop = true })
		return err
	})
	s.then(func() { s.AddMember(pod) })
	s.do("it takes its share", func(*node.Node) error {
		return testcluster.TryWithin(s.t, s.c.Patience(), "the ring comes to rest", func() error {
			if s.member(pod).Status != metadata.StatusValid {
				return errors.New("it has not joined")
			}
			return s.checkRest()
		})
	})
	s.do("it leaves", func(*node.Node) error {
		if s.c.Named(pod.Name()) == nil {
			_, _ = s.c.TryRestart(pod) // its last leave has failed; if it has left after all, it does not start
		}
		return s.c.TryShutdown(pod)
	})
	s.then(func() { s.DropMember(pod) })
}

// loseVictim turns the victim off for good. The operator may act at once, or much later.
func (s *scene) loseVictim() {
	s.c.Kill(s.victim)
	s.DropMember(s.victim)
	time.Sleep(testcluster.Pick(s.rand, []time.Duration{0, longDead, longDead}))
}

// markDown tells the cluster that a dead node is down. The node returns at Heal, and then nobody may call it down.
func markDown(s *scene) {
	s.c.Kill(s.victim)
	time.Sleep(5 * time.Second)
	s.do("mark "+s.victim.Name()+" down", func(at *node.Node) error {
		if s.c.Named(s.victim.Name()) != nil || s.memberAt(at, s.victim).Status == metadata.StatusDown {
			return nil
		}
		return s.posting("/v1/cluster/down", admin.ChangeRequest{Node: s.victim.Name(), Commit: true})(at)
	})
}

func setWeight(s *scene) {
	s.change(admin.ChangeRequest{Kind: "set", Node: s.victim.Name(), Weight: new(otherThan(s, s.member(s.victim).Weight, 3))})
}

// setZone gives the victim another zone. No zone spans regions.
func setZone(s *scene) {
	zones := []string{"a", "b", "c"}
	if s.c.RoundTrip() > sim.ThreeZones.Far {
		own := testcluster.ZoneOf(s.c.Machine(s.victim).Place())
		zones = []string{own, own + "2"}
	}
	now := s.member(s.victim).Zone
	zones = slices.DeleteFunc(zones, func(zone string) bool { return zone == now })
	s.change(admin.ChangeRequest{Kind: "set", Node: s.victim.Name(), Zone: new(testcluster.Pick(s.rand, zones))})
}

// setLeaderZones has the victim's zone lead, until Heal.
func setLeaderZones(s *scene) {
	zone := s.member(s.victim).Zone
	if zone == "" {
		zone = "leaders"
		s.change(admin.ChangeRequest{Kind: "set", Node: s.victim.Name(), Zone: &zone})
	}
	s.post("/v1/cluster/set", admin.ChangeRequest{LeaderZones: &[]string{zone}, Commit: true})
	s.postAtHeal("/v1/cluster/set", admin.ChangeRequest{LeaderZones: &[]string{}, Commit: true})
}

// otherThan returns a number from 1 to most that is not now, and 3 more often than the others.
func otherThan(s *scene, now, most int) int {
	return testcluster.Pick(s.rand, slices.DeleteFunc([]int{1, 2, 3, 3, 3, 4, 5}, func(n int) bool { return n == now || n > most }))
}

// setReplicas changes the cluster's count. That is never below the count of a service, so those go first.
func (s *scene) setReplicas(n int) {
	for _, service := range append(s.services(), Bystander) {
		if own, has := s.ServiceReplicas[service]; has && own > n {
			s.setServiceReplicas(service, n)
		}
	}
	s.change(admin.ChangeRequest{Kind: "set", Replicas: &n})
	s.Replicas = n
}

func (s *scene) setServiceReplicas(service string, n int) {
	if s.replicasOf(service) != n {
		s.change(admin.ChangeRequest{Kind: "set", Service: service, Replicas: &n})
		s.ServiceReplicas[service] = n
	}
}

func (st *Stage) replicasOf(service string) int {
	if n, own := st.ServiceReplicas[service]; own {
		return n
	}
	return st.Replicas
}

// stageJoin starts a node whose join waits in the plan. Until then it is a cluster of its own, so its services are paused: see
// endPause.
func (s *scene) stageJoin() *node.Node {
	joiner := s.c.OpenApart(testcluster.Paused)
	s.do("stage the join of "+joiner.Name(), func(at *node.Node) error {
		if s.memberAt(at, joiner).Staged {
			return nil
		}
		return s.posting("/v1/cluster/join", admin.JoinRequest{Seed: at.Info().Addr, Discard: true})(joiner)
	})
	s.then(func() {
		s.c.Admit(joiner)
		s.AddMember(joiner)
	})
	return joiner
}

func (s *scene) endPause(joiner *node.Node) {
	s.do("resume the services of "+joiner.Name(), func(*node.Node) error {
		n := s.c.Named(joiner.Name())
		if n == nil || n.Parts() == nil {
			return errors.New("it does not run")
		}
		s.c.EndPause(n)
		return nil
	})
}

// change stages a change of the ring, and commits the plan.
func (s *scene) change(req admin.ChangeRequest) {
	s.stage(req)
	s.commit()
}

// stage adds a change to the plan. If that has a change other than a join already, it takes that for an earlier try of its own.
func (s *scene) stage(req admin.ChangeRequest) {
	s.do(fmt.Sprintf("stage %s %s%s%s", req.Kind, req.Node, req.Old, req.Service), func(at *node.Node) error {
		latest, err := s.latestState(at)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(latest.Plan, func(c metadata.Change) bool { return c.Kind != metadata.ChangeJoin }) {
			return nil // an earlier try has timed out, and taken effect
		}
		return s.posting("/v1/cluster/"+req.Kind, req)(at)
	})
}

func (s *scene) commit() { s.do("commit the plan", s.CommitPlan) }

// CommitPlan commits the staged changes through a member. It succeeds if an earlier attempt has.
func (st *Stage) CommitPlan(at *node.Node) error {
	latest, err := st.latestState(at)
	if err != nil || len(latest.Plan) == 0 {
		return err
	}
	if st.SkipsCommitCheck {
		return st.propose(at, metadata.CommitPlan(latest.PlanHash()))
	}
	var plan admin.PlanView
	if err := st.send(at, http.MethodGet, "/v1/cluster/plan", nil, &plan); err != nil {
		return err
	}
	return st.posting("/v1/cluster/commit", map[string]string{"plan": plan.Plan})(at)
}

// latestState returns the metadata as raft's leader has it. A node's own copy may be older, as after a power failure. The
// leader's refusal of a command brings the latest.
func (st *Stage) latestState(at *node.Node) (*metadata.State, error) {
	err := st.propose(at, metadata.CommitPlan("of no plan"))
	parts := at.Parts()
	if parts == nil {
		return nil, errNoNode
	}
	if !errors.Is(err, ringcore.ErrConflict) && !errors.Is(err, ringcore.ErrRefused) {
		return nil, fmt.Errorf("ask raft's leader: %w", err)
	}
	return parts.Meta.State(), nil
}

func (st *Stage) propose(at *node.Node, command metadata.Command) error {
	parts := at.Parts()
	if parts == nil {
		return errNoNode
	}
	ctx, cancel := context.WithTimeout(st.t.Context(), st.atDistance(requestTimeout))
	defer cancel()
	return parts.Meta.Propose(ctx, command)
}

// checkRest returns an error while a serving member knows of a transfer, a conversion or a resize.
func (st *Stage) checkRest() error {
	for _, n := range st.Serving() {
		parts := n.Parts()
		if parts == nil {
			return errNoNode
		}
		state := parts.Meta.State()
		st.see(state)
		if !state.Settled() || state.Resize != nil || parts.Vnodes.Ring().Q() != st.newest.Ring.Q() {
			return fmt.Errorf("%s is not at rest: %d transfers, resize %+v", n.Name(), len(state.Transfers), state.Resize)
		}
	}
	return nil
}

// state returns the newest metadata that a serving member has, or that one had at an earlier call.
func (st *Stage) state() *metadata.State {
	for _, n := range st.Serving() {
		if parts := n.Parts(); parts != nil {
			st.see(parts.Meta.State())
		}
	}
	return st.newest
}

func (st *Stage) see(state *metadata.State) {
	if st.newest == nil || state.Epoch > st.newest.Epoch {
		st.newest = state
	}
}

func (st *Stage) partitions() int { return st.state().Ring.Q() }

func (st *Stage) member(n *node.Node) metadata.Member {
	m, _ := st.state().MemberByName(n.Name())
	return m
}

// memberAt returns what one node knows of another.
func (st *Stage) memberAt(at, n *node.Node) (m metadata.Member) {
	if parts := at.Parts(); parts != nil {
		m, _ = parts.Meta.State().MemberByName(n.Name())
	}
	return m
}

// services returns the names of the program's services, without kv and those that rows have added.
func (st *Stage) services() (names []string) {
	for _, service := range st.state().Services() {
		if !slices.Contains([]string{"kv", Bystander, newcomer}, service.Name) {
			names = append(names, service.Name)
		}
	}
	return names
}
