package metadata

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Recovery records one recovery from the loss of a majority of voters.
type Recovery struct {
	ID   string      `json:"id"`   // drawn at random: two recoveries of the same generation are two clusters
	By   ring.NodeID `json:"by"`   // the node whose State was kept; it is the first voter
	From ring.Epoch  `json:"from"` // that State's epoch; later commits of the old generation are discarded
}

// Generation returns the generation of s, which changes with each recovery.
func (s *State) Generation() wire.Generation {
	n := len(s.Recoveries)
	if n == 0 {
		return wire.Generation{}
	}
	return wire.Generation{N: uint64(n), ID: s.Recoveries[n-1].ID}
}

// Recovered is NextGeneration for a node that has raft's log. It refuses the only voter, which needs no recovery.
func Recovered(s *State, self ring.NodeID) (*State, error) {
	next, err := s.NextGeneration(self)
	if err == nil && slices.Equal(voterFlags(s), []ring.NodeID{self}) {
		return nil, wire.Errorf(wire.Refused, "this node is the only voter: there is no majority to lose; start it")
	}
	return next, err
}

// NextGeneration returns the first State of the next generation: s with self as the only voter. Open transfers
// are aborted; their sources still have the data, and the leader restarts them.
func (s *State) NextGeneration(self ring.NodeID) (*State, error) {
	m, ok := s.Member(self)
	if !ok || m.Gone() || m.Status == StatusExiting {
		return nil, wire.Errorf(wire.Refused, "node %s is no member of the cluster any more: recover on another node", self)
	}
	r := s.Ring
	ended := s.Ended
	generation := uint64(len(s.Recoveries)) + 1
	for _, t := range s.Transfers {
		next, err := r.Abort(t.Step)
		if err != nil {
			return nil, fmt.Errorf("give up transfer %s: %w", t.ID, err)
		}
		r = next
		ended = appendBounded(ended, Ended{ID: t.ID, Step: t.Step, Reason: "the cluster was recovered", Epoch: ring.FirstEpoch(generation)}, endedKept(r.Q()))
	}
	next := *s
	next.Ring = r.InGeneration(generation)
	next.Ended = ended
	next.Transfers = nil
	next.Recent = nil
	next.Epoch = next.Ring.Epoch
	next.cancelResize("the cluster was recovered")
	next.Recoveries = append(slices.Clone(s.Recoveries), Recovery{ID: system.RequestIDs.Hex(4), By: self, From: s.Epoch})
	next.Members = slices.Clone(s.Members)
	for i := range next.Members {
		next.Members[i].Voter = next.Members[i].ID == self
	}
	return &next, nil
}

// Follows checks that a node with State s, whose vnodes have acted on the epoch held, may adopt
// next, of a later generation. It may not if it has seen changes that the recovery discarded:
// slots may have moved and tombstones been collected in that history.
func (s *State) Follows(next *State, held ring.Epoch) error {
	n := len(s.Recoveries)
	newest := max(s.Epoch, held)
	switch {
	case next.ClusterID != s.ClusterID:
		return fmt.Errorf("the other state is of cluster %s, not %s", next.ClusterID, s.ClusterID)
	case len(next.Recoveries) <= n:
		return fmt.Errorf("the other state is of generation %v, not later than %v", next.Generation(), s.Generation())
	case !slices.Equal(next.Recoveries[:n], s.Recoveries):
		return fmt.Errorf("this node has followed another recovery, %s, which the cluster has gone on without", s.Recoveries[n-1].ID)
	case newest > next.Recoveries[n].From:
		return fmt.Errorf("this node knows changes up to epoch %d; the cluster has gone on from epoch %d, by another history", newest, next.Recoveries[n].From)
	}
	return nil
}

// Found durably stores s, a result of Recovered, for the next Open of dir. Raft then starts with an empty
// log in that generation's directory.
func Found(dir string, s *State) error { return saveState(dir, encodingsOf(s)) }

// CheckLog returns why the closed Store of c, whose State is st, cannot use raft's log. Of c it needs Dir, Self.ID and Marks.
func (c Config) CheckLog(st *State) error { return raftfiles.Verify(c.raftFiles(st, false)) }

// ReplayLog computes a State from raft's log, for a recovery without state.json. Of c it needs Dir, Self.ID and Marks.
//
// The log does not say how many of its entries are committed, so all are applied. That is right only for the State
// that begins a new generation, which makes it the one history.
func (c Config) ReplayLog() (*State, error) {
	generation := uint64(0)
	for _, folder := range system.Glob(c.Dir, raftDir+"-*") {
		n, _ := strconv.ParseUint(strings.TrimPrefix(filepath.Base(folder), raftDir+"-"), 10, 64)
		generation = max(generation, n)
	}
	dir := raftFolder(c.Dir, generation)
	st, err := replay(func(f raft.FSM) error {
		return raftfiles.Replay(raftfiles.Config{Dir: dir, Node: string(c.Self.ID), Marks: c.Marks}, f)
	})
	if err == nil && st == nil {
		return nil, fmt.Errorf("raft's log in %s is empty, since this node has not been a voter", dir)
	}
	return st, err
}

// replay returns the State that results when feed has given a whole log to a new FSM; nil if the log has no command.
func replay(feed func(raft.FSM) error) (*State, error) {
	var failure error
	f := &fsm{publish: func(*State) {}, fail: func(err error) { failure = err }, tally: new(tally)}
	if err := feed(f); err != nil || failure != nil {
		return nil, cmp.Or(err, failure)
	}
	return f.state.Load(), nil
}
