package metadata

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
)

// announce commits this node's profile if the cluster's record differs, as after a start with
// new addresses or another version. It ends once the record is from this run, on refusal, or when the Store
// closes.
func (s *Store) announce() {
	for try := 0; s.ctx.Err() == nil; try++ {
		changed := s.Changed()
		known, member := s.State().Member(s.self)
		profile := s.profile()
		switch {
		case !member: // a joiner's State lists it, so this State is stale: wait for a newer one
			system.Sleep(s.ctx, s.waits.tick)
			continue
		case known.Gone(), sameProfile(&known, &profile) && known.Incarnation >= profile.Incarnation:
			return
		case sameProfile(&known, &profile): // the log may still bring another from an earlier run
			select {
			case <-changed:
			case <-s.ctx.Done():
			}
			try = -1
			continue
		}
		ctx, cancel := context.WithTimeout(s.ctx, proposeTimeout)
		err := s.proposeProfile(ctx)
		cancel()
		if errors.Is(err, &wire.Error{Code: wire.NotSupported}) {
			s.fail(err)
			return
		}
		if errors.Is(err, &wire.Error{Code: wire.Refused}) || errors.Is(err, &wire.Error{Code: wire.Conflict}) {
			s.log.Warn("new addresses not accepted", "node", s.self, "err", err)
			return
		}
		if err != nil {
			system.Sleep(s.ctx, backoff.Delay(try))
		}
	}
}

// proposeProfile commits this node's current profile. Calls take turns, so that an earlier profile does not
// replace a later one.
func (s *Store) proposeProfile(ctx context.Context) error {
	select {
	case s.announcing <- struct{}{}:
		defer func() { <-s.announcing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	return s.Propose(ctx, Address(s.profile()))
}
