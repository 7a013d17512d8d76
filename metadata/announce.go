package metadata

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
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
			try = -1 // the backoff begins anew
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

// proposeProfile commits this node's current profile. Calls run one at a time, so that an earlier profile does not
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

// Drain announces that this node is about to stop or, with on false, cancels that. Other members
// then coordinate in its place where they can, and another voter leads. The node keeps its slots
// and its vote, and still serves as a replica. A restart ends the drain.
func (s *Store) Drain(ctx context.Context, on bool) error {
	was := s.draining.Swap(on)
	if err := s.proposeProfile(ctx); err != nil {
		s.draining.Store(was)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	for on && s.raft().leads() && s.successor() != "" {
		changed := s.Changed()
		if err := s.Yield(); err == nil {
			return nil
		}
		select {
		case <-changed:
		default:
			s.sleep(ctx, s.waits.tick) // the chosen successor may have died
		}
		if ctx.Err() != nil || s.ctx.Err() != nil {
			return nil // govern keeps trying
		}
	}
	return nil
}

// Draining reports whether this node has said that it is about to stop.
func (s *Store) Draining() bool { return s.draining.Load() }

// Draining reports whether node id has announced a drain since its last start.
func (s *State) Draining(id ring.NodeID) bool {
	i, ok := s.find(id)
	return ok && s.Members[i].Draining
}

// profile returns this node's current addresses and self-reported attributes. Metadata version 1 has no
// draining flag, so while such members exist a drain stays local.
func (s *Store) profile() Member {
	profile := s.cfg.Self
	profile.Draining = s.draining.Load() && s.State().Common(MetadataCapability) >= 2
	known, _ := s.State().Member(s.self)
	if profile.Incarnation == 0 { // the caller does not track incarnations
		profile.Incarnation = known.Incarnation
	}
	profile.Caps = s.caps(&known)
	return profile
}

// successor returns another voter that is up and not draining, or "". A slow one comes last.
func (s *Store) successor() (slow ring.NodeID) {
	for _, m := range s.State().Members {
		if !m.Voter || m.ID == s.self || m.Draining || !s.cfg.Up(m.ID) {
			continue
		}
		if !m.Avoided() {
			return m.ID
		}
		slow = m.ID
	}
	return slow
}
