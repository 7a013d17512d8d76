package metadata

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// govern keeps raft's voters and the State in step while this node leads: it
// promotes, demotes, and marks exiting members as left. It ends with the Store.
func (s *Store) govern() {
	tick := time.NewTimer(system.UntilTick(s.waits.tick))
	defer tick.Stop()
	quiet := overdue[ring.NodeID]{patience: s.cfg.VoterPatience}
	watch := newListenerWatch(s.waits.stalled)
	for {
		if !s.raft().leads() { // a new leader restarts the timers
			quiet.since = nil
			watch.forget()
		} else if s.Leading() {
			if err := s.governOnce(&quiet, watch); err != nil && s.ctx.Err() == nil {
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
func (s *Store) governOnce(quiet *overdue[ring.NodeID], watch *listenerWatch) error {
	if !s.governing.TryLock() { // a node's lost log is being replaced
		return nil
	}
	defer s.governing.Unlock()
	voters, listeners, err := s.raft().servers()
	if err != nil {
		return err
	}
	if s.unreachable(voters) {
		s.log.Info("most voters cannot connect to this node: handing leadership over")
		return s.Yield()
	}
	s.observeListeners(watch, voters, listeners)
	st := s.State()
	quiet.observe(slices.DeleteFunc(slices.Clone(voters), s.cfg.Up), time.Now())
	act := nextElectorate(electorate{
		members: st.Members, self: s.self, voters: voters, listeners: listeners, up: s.cfg.Up, silent: quiet.is,
		stuck: watch.isStuck, lacksEntries: watch.lacksEntries,
	})
	switch act.kind {
	case stay:
	case enlist:
		if err := s.change(act); err != nil {
			return err
		}
		watch.noteEnlisted(act.nodes, s.raft().CommitIndex())
		return nil
	case promote, relieve:
		if !slices.ContainsFunc(act.nodes, func(id ring.NodeID) bool { return !watch.isCaughtUp(id) }) {
			return s.change(act)
		}
	default:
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

// unreachable reports whether a majority of the voters follows this leader but cannot connect to it, and so
// cannot propose.
func (s *Store) unreachable(voters []ring.NodeID) bool {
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
