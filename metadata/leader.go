package metadata

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// lead looks after the ring while this node leads raft: on every change of State,
// and at every tick because nodes come and go without one. It ends with the Store.
func (s *Store) lead() {
	tick := time.NewTimer(system.UntilTick(s.waits.tick))
	defer tick.Stop()
	stalled := overdue[string]{patience: s.waits.stalled}
	var placer placer
	var caughtUp *raftNode // the run of raft that leads, when all that earlier leaders committed is applied here
	for {
		changed, run := s.Changed(), s.raft()
		switch {
		case !run.leads():
			run.transferring.Store(0)
			caughtUp = nil
			s.leading.Store(false)
		case caughtUp != run:
			if s.takeOver(run) {
				caughtUp = run
			}
			s.leading.Store(caughtUp == run)
		default:
			placing := s.placeUnused(&placer)
			stalled.observe(s.State().blockedTransfers(s.cfg.Up), time.Now())
			s.proposeAll(decide(s.State(), view{
				up:      s.cfg.Up,
				stalled: func(t *Transfer) bool { return stalled.is(t.ID) },
				session: func() string { return randomHex(8) },
				placing: placing,
			}))
			s.proposeAll(s.State().adoptions(s.cfg.Capabilities))
			if now, sure := s.now(); sure {
				s.proposeAll(s.State().endAbandonedArchive(now))
			}
		}
		select {
		case <-changed:
		case <-tick.C:
			tick.Reset(system.UntilTick(s.waits.tick))
		case <-s.ctx.Done():
			return
		}
	}
}

// Leading reports whether this node leads and knows everything that was committed
// before: its State is the newest there is.
func (s *Store) Leading() bool { return s.leading.Load() && s.raft().leads() }

// takeOver waits until all that earlier leaders committed is applied here. The first leader of a
// cluster then proposes the birth command.
func (s *Store) takeOver(run *raftNode) bool {
	ctx, cancel := context.WithTimeout(s.ctx, s.waits.rpc)
	defer cancel()
	if err := run.await(ctx, run.Barrier(s.waits.rpc)); err != nil {
		_ = run.refusal(err)
		return false
	}
	if run.fsm.state.Load() == nil {
		s.proposeAll([]Command{birthCommand(s.State())})
	}
	born := run.fsm.state.Load() != nil
	if born {
		s.log.Info("leading the cluster", "node", s.self, "epoch", s.State().Epoch)
	}
	return born
}

// proposeAll proposes cs concurrently, so that raft can batch them, and waits for all. A refusal means
// that State has changed; the next round decides again.
func (s *Store) proposeAll(cs []Command) {
	var wg sync.WaitGroup
	for _, c := range cs {
		wg.Go(func() {
			if err := s.failpoints.proposing(&c); err != nil {
				return
			}
			if _, err := s.raft().propose(s.ctx, c); err != nil {
				s.log.Debug("command not applied", "kind", c.Op, "err", err)
			}
		})
	}
	wg.Wait()
}

// blockedTransfers returns the ids of the open transfers that need a node that is not up.
func (s *State) blockedTransfers(up func(ring.NodeID) bool) (ids []string) {
	for i := range s.Transfers {
		if t := &s.Transfers[i]; s.needsDownNode(t.Step, up) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// overdue tells which things have been in a state for too long: transfers that are blocked, voters that are silent.
type overdue[K comparable] struct {
	patience time.Duration // negative: nothing is ever overdue
	since    map[K]time.Time
	now      time.Time // of the last observation
}

// observe notes that these are in the state at now, and forgets the others.
func (o *overdue[K]) observe(these []K, now time.Time) {
	since := make(map[K]time.Time)
	for _, k := range these {
		since[k] = cmp.Or(o.since[k], now)
	}
	o.since, o.now = since, now
}

// is reports whether k has been in the state for longer than the patience.
func (o *overdue[K]) is(k K) bool {
	t, ok := o.since[k]
	return ok && o.patience >= 0 && o.now.Sub(t) > o.patience
}

// govern keeps raft's voters and the State in step while this node leads: it
// promotes, demotes, and marks exiting members as left. It ends with the Store.
func (s *Store) govern() {
	tick := time.NewTimer(system.UntilTick(s.waits.tick))
	defer tick.Stop()
	quiet := overdue[ring.NodeID]{patience: s.cfg.VoterPatience}
	for {
		if !s.raft().leads() {
			quiet.since = nil // a new leader restarts the timers
		} else if s.raft().fsm.state.Load() != nil {
			if err := s.governOnce(&quiet); err != nil && s.ctx.Err() == nil {
				s.log.Warn("voters not changed", "err", err)
			}
		}
		select {
		case <-tick.C:
			tick.Reset(system.UntilTick(s.waits.tick))
		case <-s.ctx.Done():
			return
		}
	}
}

// governOnce takes one step towards the voters that the members call for, then
// tells the State what raft's configuration is.
func (s *Store) governOnce(quiet *overdue[ring.NodeID]) error {
	voters, listeners, err := s.raft().servers()
	if err != nil {
		return err
	}
	if s.cutOff(voters) {
		s.log.Info("most voters cannot connect to this node: handing leadership over")
		return s.Yield()
	}
	st := s.State()
	quiet.observe(slices.DeleteFunc(slices.Clone(voters), s.cfg.Up), time.Now())
	act := nextElectorate(electorate{
		members: st.Members, self: s.self, voters: voters, listeners: listeners, up: s.cfg.Up, silent: quiet.is,
	})
	switch act.kind {
	case promote, relieve:
		if !s.allCaughtUp(act.nodes, s.raft().CommitIndex()-min(s.raft().CommitIndex(), lagAllowed)) {
			act.kind = stay
		}
	case dismiss:
		// A node that never learns of its demotion from the log would start elections forever.
		staying := func(id ring.NodeID) bool { m, ok := st.Member(id); return ok && m.Status != StatusExiting && !m.Gone() }
		if !s.allCaughtUp(slices.DeleteFunc(slices.Clone(act.nodes), func(id ring.NodeID) bool { return !staying(id) }), s.raft().LastIndex()) {
			act.kind = stay
		}
	}
	if act.kind != stay {
		return s.change(act)
	}
	if !slices.Equal(voterFlags(st), sorted(voters)) {
		s.proposeAll([]Command{votersCommand(voters)})
		return nil
	}
	var left []Command
	for i := range st.Members {
		m := &st.Members[i]
		if m.Status == StatusExiting && !slices.Contains(voters, m.ID) && !slices.Contains(listeners, m.ID) {
			left = append(left, leftCommand(m.ID))
		}
	}
	s.proposeAll(left)
	return nil
}

// cutOff reports whether a majority of the voters follows this leader but cannot connect to it, and so
// cannot propose.
func (s *Store) cutOff(voters []ring.NodeID) bool {
	oneWay := 0
	for _, id := range voters {
		if s.cfg.Up(id) && !s.cfg.Mutual(id) {
			oneWay++
		}
	}
	return oneWay >= ring.Majority(len(voters))
}

// change carries act out through raft, which refuses a step if somebody else has changed
// its configuration since the step before.
func (s *Store) change(act action) error {
	s.log.Info("changing voters", "kind", act.kind, "nodes", act.nodes, "dead", act.dead)
	r := s.raft()
	ctx, cancel := context.WithTimeout(s.ctx, proposeTimeout)
	defer cancel()
	switch act.kind {
	case yield:
		if !r.reaches(act.nodes[0]) {
			return nil // not yet
		}
		return r.handOver(ctx, act.nodes[0])
	case relieve:
		return r.relieve(ctx, act)
	}
	var version uint64 // of raft's configuration; 0 for any
	for _, id := range act.nodes {
		var f raft.IndexFuture
		switch server := raft.ServerID(id); act.kind {
		case enlist:
			f = r.AddNonvoter(server, raft.ServerAddress(id), version, s.waits.rpc)
		case promote:
			f = r.AddVoter(server, raft.ServerAddress(id), version, s.waits.rpc)
		case demote:
			f = r.DemoteVoter(server, version, s.waits.rpc)
		case dismiss:
			f = r.RemoveServer(server, version, s.waits.rpc)
		}
		if err := r.await(ctx, f); err != nil {
			return err
		}
		version = f.Index()
	}
	return nil
}

// relieve replaces the voters act.dead by act.nodes, one at a time, so the number of voters is even only
// briefly. If the leader fails halfway, the next one completes the promotions.
func (n *raftNode) relieve(ctx context.Context, act action) error {
	var version uint64 // of raft's configuration; 0 for any
	for i, id := range act.dead {
		f := n.DemoteVoter(raft.ServerID(id), version, n.home.waits.rpc)
		if err := n.await(ctx, f); err != nil {
			return err
		}
		to := act.nodes[i]
		f = n.AddVoter(raft.ServerID(to), raft.ServerAddress(to), f.Index(), n.home.waits.rpc)
		if err := n.await(ctx, f); err != nil {
			return err
		}
		version = f.Index()
	}
	return nil
}

// lagAllowed is how many log entries a node may lack and count as caught up.
const lagAllowed = 64

// allCaughtUp asks nodes whether raft has brought them as far as index.
func (s *Store) allCaughtUp(nodes []ring.NodeID, index uint64) bool {
	for _, id := range nodes {
		if applied, err := s.probe(id); err != nil || applied < index {
			return false
		}
	}
	return true
}

// now is Config.Now.
func (s *Store) now() (now time.Time, sure bool) {
	if s.cfg.Now == nil {
		return time.Now(), true
	}
	return s.cfg.Now()
}
