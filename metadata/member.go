package metadata

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// MemberStatus is where a member stands in its life:
//
//	joining ─rebalance→ valid ─leave→ leaving ─exit→ exiting ─left→ left
//	                      └─down→ down ─up→ valid (or ─leave→ leaving)
type MemberStatus string

// The statuses.
const (
	StatusJoining MemberStatus = "joining" // admitted; the next target counts it in
	StatusValid   MemberStatus = "valid"   // owns its share, or will
	StatusDown    MemberStatus = "down"    // an operator says that it cannot be reached; keeps what it owns
	StatusLeaving MemberStatus = "leaving" // hands over what it owns
	StatusExiting MemberStatus = "exiting" // owns nothing; the leader takes it out of raft
	StatusLeft    MemberStatus = "left"    // gone for good; its id is never admitted again
)

// Member is a node as the cluster knows it.
type Member struct {
	ID          ring.NodeID  `json:"id"`
	Name        string       `json:"name"`        // unique among those that have not left
	Addr        string       `json:"addr"`        // host:port of requests, streams and raft
	GossipAddr  string       `json:"gossip_addr"` // host:port
	HTTPAddr    string       `json:"http_addr,omitempty"`
	RESPAddr    string       `json:"resp_addr,omitempty"`
	Zone        string       `json:"zone,omitempty"`
	Weight      int          `json:"weight"` // share relative to the others', at least 1
	Status      MemberStatus `json:"status"`
	Incarnation uint64       `json:"incarnation"` // counts the node's starts: older addresses never replace newer ones
	Voter       bool         `json:"voter,omitempty"`
	Version     string       `json:"version,omitempty"`  // of its software, for people
	Caps        []string     `json:"caps,omitempty"`     // supported capability ranges; see Claims
	Draining    bool         `json:"draining,omitempty"` // about to stop: others lead and coordinate in its place

	Staged bool        `json:"staged,omitempty"` // its join is staged; it gets no slots until the commit
	Home   bool        `json:"home,omitempty"`   // its staged join was cleared; the id may join again
	Forced bool        `json:"forced,omitempty"` // left without handing over
	Heir   ring.NodeID `json:"heir,omitempty"`   // leaving: the successor that takes its slots
}

// Stays reports whether the member is to own a share of the ring.
func (m *Member) Stays() bool {
	return m.Status == StatusJoining && !m.Staged || m.Status == StatusValid || m.Status == StatusDown
}

// Gone reports whether the member has left.
func (m *Member) Gone() bool { return m.Status == StatusLeft }

// maxClaims is how many capabilities a member may claim: some dozens are ever known at a time.
const maxClaims = 1000

// Check validates what a joining node reports about itself. It runs before proposing, never in step,
// because nodes of all versions must apply a command identically.
func (m *Member) Check() error {
	for _, s := range []struct{ what, name string }{{"id", string(m.ID)}, {"name", m.Name}} {
		if err := wire.CheckName(s.name); err != nil {
			return fmt.Errorf("node %s %w", s.what, err)
		}
	}
	if len(m.Caps) > maxClaims {
		return fmt.Errorf("%d capabilities, at most %d are allowed", len(m.Caps), maxClaims)
	}
	for _, text := range append([]string{m.Zone, m.Version}, m.Caps...) {
		if err := wire.CheckText(text); err != nil {
			return fmt.Errorf("zone, version or capability %w", err)
		}
	}
	if err := wire.CheckAddr(m.Addr); err != nil {
		return err
	}
	return wire.CheckAddrs(m.GossipAddr, m.HTTPAddr, m.RESPAddr)
}

// sameProfile reports whether a and b have the same addresses and self-reported attributes.
func sameProfile(a, b *Member) bool {
	return a.Name == b.Name && a.Addr == b.Addr && a.GossipAddr == b.GossipAddr &&
		a.HTTPAddr == b.HTTPAddr && a.RESPAddr == b.RESPAddr &&
		a.Version == b.Version && slices.Equal(a.Caps, b.Caps) && a.Draining == b.Draining
}

// setProfile copies from b the fields that sameProfile compares.
func (m *Member) setProfile(b *Member) {
	m.Name = b.Name
	m.Addr = b.Addr
	m.GossipAddr = b.GossipAddr
	m.HTTPAddr = b.HTTPAddr
	m.RESPAddr = b.RESPAddr
	m.Version = b.Version
	m.Caps = slices.Clone(b.Caps)
	m.Incarnation = b.Incarnation
	m.Draining = b.Draining
}
