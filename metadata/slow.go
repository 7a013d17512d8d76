package metadata

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A member that is slow says so in Member.Caps:
//
//	slow:CAUSE:OWN:PEERS  its figure and that of its peers, in microseconds
//	slow:avoided          others lead and coordinate in its place

// Slowness is what a member has found by comparing itself with its peers. The zero value is a member that is not slow.
type Slowness struct {
	Cause      string        // process, disk or link
	Own, Peers time.Duration // the figures that it compared then
	Avoided    bool
}

// claims returns s as entries of Member.Caps.
func (s Slowness) claims() (claims []string) {
	if s.Cause != "" {
		claims = membercaps.Slow.Append(claims, fmt.Sprintf("%s:%d:%d", s.Cause, s.Own.Microseconds(), s.Peers.Microseconds()))
	}
	if s.Avoided {
		claims = membercaps.Slow.Append(claims, membercaps.Avoided)
	}
	return claims
}

// Slowness returns what m has announced since its last start.
func (m *Member) Slowness() (s Slowness) {
	for text := range membercaps.Slow.Read(m.Caps) {
		var own, peers time.Duration
		cause, figures, _ := strings.Cut(text, ":")
		if text == membercaps.Avoided {
			s.Avoided = true
		} else if _, err := fmt.Sscanf(figures, "%d:%d", &own, &peers); err == nil {
			s.Cause = cause
			s.Own = own * time.Microsecond
			s.Peers = peers * time.Microsecond
		}
	}
	return s
}

// Avoided reports whether others lead and coordinate in m's place where they can: it drains, or is slow.
func (m *Member) Avoided() bool { return m.Draining || membercaps.Slow.Has(m.Caps, membercaps.Avoided) }

// mayAvoid reports whether a slow member is to be avoided. At most about a third of the members are, those that drain
// included, so that the others can bear their load. If two have taken the last place at once, the higher id gives way.
func (s *State) mayAvoid(id ring.NodeID, up func(ring.NodeID) bool) bool {
	self, _ := s.Member(id)
	members := 0
	taken := 0
	for i := range s.Members {
		m := &s.Members[i]
		if m.Gone() || m.Staged {
			continue
		}
		members++
		if m.ID != id && m.Avoided() && up(m.ID) && (m.Draining || m.ID < id || !self.Avoided()) {
			taken++
		}
	}
	return taken < (members+1)/3
}

// AnnounceSlowness commits what this node has found, unless the State has it already. It sets Avoided itself. Call it
// regularly, since that depends on the other members. A restart ends the announcement.
func (s *Store) AnnounceSlowness(ctx context.Context, found Slowness) error {
	st := s.State()
	found.Own = found.Own.Truncate(time.Microsecond)
	found.Peers = found.Peers.Truncate(time.Microsecond)
	found.Avoided = found.Cause != "" && st.mayAvoid(s.self, s.cfg.Up)
	s.slowness.Store(&found)
	if known, member := st.Member(s.self); !member || known.Gone() || known.Slowness() == found {
		return nil
	}
	return s.proposeProfile(ctx)
}
