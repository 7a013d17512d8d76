package metadata

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// AbortTransfer gives up the open transfer with that session id.
func (s *Store) AbortTransfer(ctx context.Context, session, reason string) error {
	st := s.State()
	i := st.open(session)
	if i < 0 {
		return wire.Errorf(wire.NotFound, "transfer %s is not under way", session)
	}
	return s.Propose(ctx, Abort(&st.Transfers[i], reason))
}
