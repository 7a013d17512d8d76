package metadata

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// applyChanges proposes an operator's change or plan on this node, the leader, one at a time. A change with a Basis
// was checked against that Roster, and is a Conflict once the Roster is another.
//
// The leader compares them, not step: a release that ignores the Basis must get the same State from the log.
func (s *Store) applyChanges(ctx context.Context, c Command) (ring.Epoch, error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	if c.Basis != 0 {
		if err := s.checkBasis(ctx, &c); err != nil {
			return 0, err
		}
	}
	return s.raft().propose(ctx, c)
}

func (s *Store) checkBasis(ctx context.Context, c *Command) error {
	ctx, cancel := context.WithTimeout(ctx, s.waits.rpc)
	defer cancel()
	run := s.raft()
	if err := run.await(ctx, run.Barrier(s.waits.rpc)); err != nil { // a proposal that has timed out may be in the log
		return run.refusal(err)
	}
	st := s.State()
	repeated := slices.Contains(st.Recent, c.ReqID)
	if repeated || st.Roster == c.Basis {
		return nil
	}
	return dated(wire.Errorf(wire.Conflict, "the members have changed while this change was checked: try again"), st.Epoch)
}
