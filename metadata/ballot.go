package metadata

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A ballot is a two-phase commit whose coordinator is raft: the switch of a resize, or a placing. Requests wait during it,
// and it commits only if each member has promised to wait for its outcome. So the members can end it without raft:
//
//   - one that has not promised may abandon it, and then never promises;
//   - one that has promised abandons it when another has, and meanwhile asks raft to end it.
//
// A ballot ends when the members change, so the vote of each stays necessary. Exported names and stored fields call
// a ballot a try.

const (
	// A ballot is abandoned after firstPatience. The later ones of a resize get more, up to LongestTry, which is below the
	// default timeout of requests.
	firstPatience = 1500 * time.Millisecond
	// LongestTry bounds a ballot within one region, unless all members that can be reached have promised and raft has no majority.
	LongestTry = 4 * time.Second
	// firstTrips is firstPatience in round trips: transactions and requests end, and raft commits four times.
	firstTrips = 36
)

// vote is a node's word on the newest ballot that it has voted in.
type vote struct {
	Ballot    ring.Epoch `json:"try"`
	Promised  bool       `json:"promised,omitempty"`
	Abandoned bool       `json:"abandoned,omitempty"`
}

// permits reports whether next may follow v. told says that another member has abandoned next's ballot.
func (v vote) permits(next vote, told bool) bool {
	return next == v || next.Ballot > v.Ballot || next.Ballot == v.Ballot && told
}

// admitted returns the members that may hold slots.
func (s *State) admitted() (ids []ring.NodeID) {
	for i := range s.Members {
		if m := &s.Members[i]; !m.Gone() && !m.Staged {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// fitBallot follows every command, and ends the ballot of old if the members have changed.
func (s *State) fitBallot(old *State) {
	ballot := old.Ring.Try()
	if ballot == 0 || ballot != s.Ring.Try() || slices.Equal(old.admitted(), s.admitted()) {
		return
	}
	if s.Resize != nil {
		s.retryResize("the members have changed")
	} else {
		s.editPolicy().Placing = 0
	}
}

// patience is how long the ballot of st may take. Members need not agree on it: any may abandon a ballot at any time.
func (s *Store) patience(st *State) time.Duration {
	trips := roundtrip.Of(s.cfg.Caller)
	if st.Resize == nil {
		return trips.Wait(firstPatience, 2*roundtrip.Commit)
	}
	tries := st.Resize.Tries
	floor := min(firstPatience+time.Duration(tries)*firstPatience/3, LongestTry)
	return trips.Wait(floor, min(firstTrips+tries*roundtrip.Call, roundtrip.Ballot))
}

// Promise binds this node to the outcome of the ballot of st, also across a restart, which begins with st or a newer State.
// It must precede the node's last word for that ballot. It fails if the node has abandoned it.
func (s *Store) Promise(ctx context.Context, st *State) error {
	// A promise to a raft without a majority would be of no use, and could not be taken back.
	if err := s.Propose(ctx, Confirm()); err != nil {
		return err
	}
	return s.cast(st, vote{Ballot: st.Ring.Try(), Promised: true}, false)
}

// Abandoned reports whether st has a ballot that this node has abandoned.
func (s *Store) Abandoned(st *State) bool {
	return *s.vote.Load() == vote{Ballot: st.Ring.Try(), Abandoned: true}
}

var errVoted = wire.Errorf(wire.Conflict, "this node has voted otherwise in the ballot")

// cast durably makes next this node's vote in the ballot of st.
func (s *Store) cast(st *State, next vote, told bool) error {
	s.voting.Lock()
	defer s.voting.Unlock()
	switch v := *s.vote.Load(); {
	case v == next:
		return nil
	case !v.permits(next, told):
		return errVoted
	}
	// The State goes first: a node that restarted with an older one would not know of the ballot, and would serve.
	if err := s.save(st.Epoch); err != nil {
		return err
	}
	if err := s.saveVote(next); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.vote.Store(&next)
	if next.Abandoned {
		s.log.Info("ballot abandoned: requests go on", "epoch", next.Ballot)
		s.setCurrent(s.State())
	}
	return nil
}

// endBallots ends each ballot that takes too long. It ends with the Store.
func (s *Store) endBallots() {
	for s.ctx.Err() == nil {
		st, err := s.Await(s.ctx, func(st *State) bool { return st.Ring.Try() != 0 && !s.Abandoned(st) })
		if err != nil {
			return
		}
		ctx, cancel := s.While(s.ctx, func(now *State) bool { return now.Ring.Try() == st.Ring.Try() && !s.Abandoned(st) })
		var ways sync.WaitGroup // one needs a member that has not promised, the other raft; either may wait for long
		for _, end := range []func(context.Context, *State) error{s.abandon, s.retrySwitch} {
			ways.Go(func() {
				for wait := s.patience(st); system.Sleep(ctx, wait); wait = s.waits.tick {
					if err := end(ctx, st); err != nil {
						s.log.Debug("ballot not ended", "err", err)
					}
				}
			})
		}
		ways.Wait()
		cancel()
	}
}

// retrySwitch has raft end the ballot of st, if this node has promised in a resize: the member that it waits for may be
// down. A placing is ended by the leader.
func (s *Store) retrySwitch(ctx context.Context, st *State) error {
	ballot := st.Ring.Try()
	now := s.State()
	if now.Resize == nil || now.Ring.Try() != ballot || *s.vote.Load() != (vote{Ballot: ballot, Promised: true}) {
		return nil
	}
	why := fmt.Sprintf("%s did not finish the phase %q in time", now.NameOf(now.ResizePending()[0]), now.Ring.Policy.Split.Phase)
	return s.Propose(ctx, ResizeRetry(now.Resize.Basis, why))
}

// abandon gives the ballot of st up. If this node has promised, it asks the others to.
func (s *Store) abandon(ctx context.Context, st *State) error {
	next := vote{Ballot: st.Ring.Try(), Abandoned: true}
	if err := s.cast(st, next, false); err != errVoted {
		return err
	}
	others, cancel := context.WithCancel(ctx)
	defer cancel()
	var asked sync.WaitGroup
	for _, id := range st.admitted() {
		if id != s.self && s.cfg.Up(id) {
			asked.Go(func() {
				var r watchReply
				err := s.call(others, id, wire.OpWatch, watchCall{Probe: true, Abandon: next.Ballot}, &r)
				if err == nil && r.Abandoned {
					cancel() // one is enough
				}
			})
		}
	}
	asked.Wait()
	told := others.Err() != nil && ctx.Err() == nil
	if !told {
		return errVoted
	}
	// Some member has durably abandoned the ballot without a promise, so it can never commit.
	return s.cast(st, next, true)
}

// serveAbandon gives a ballot up for a member that waits no longer, and reports whether it could.
func (s *Store) serveAbandon(ctx context.Context, from ring.NodeID, ballot ring.Epoch) bool {
	err := s.Fetch(ctx, ballot, from)
	st := s.State()
	if err != nil || st.Ring.Try() != ballot {
		return false
	}
	err = s.cast(st, vote{Ballot: ballot, Abandoned: true}, false)
	return err == nil
}
