package metadata

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// KeysVersion is the version of metadata that has Keys.
const KeysVersion = 3

const (
	nodeKeysKept = 4 // for each member: certificates that it has renewed may still be valid
	// tokenMemory is how long a used join token is kept after it has expired, for clocks that differ.
	tokenMemory = 7 * 24 * time.Hour
)

// Keys is what members need to authenticate each other. Clients do not get it.
type Keys struct {
	SpareGossip []byte                   `json:"spare_gossip,omitempty"` // accepted besides GossipKey during a rotation
	Nodes       map[ring.NodeID][]string `json:"nodes,omitempty"`        // key ids of each member's certificates, newest last
	UsedTokens  []UsedToken              `json:"used_tokens,omitempty"`
}

// UsedToken is a join token for which a certificate was issued.
type UsedToken struct {
	ID      string `json:"id"`
	KeyID   string `json:"key_id"`
	Expires int64  `json:"expires"` // Unix milliseconds
}

// NodeKey records that member id presents a certificate with that key from now on.
func NodeKey(id ring.NodeID, keyID string) Command {
	return Command{Op: opNodeKey, Node: id, KeyID: keyID}
}

// UseToken spends a join token. It is refused if the token was used for another key.
func UseToken(t UsedToken, now time.Time) Command {
	return Command{Op: opUseToken, Token: &t, At: millis(now)}
}

// RotateGossipKey draws a key and returns the steps that put it in place: accept it, encrypt
// with it, drop the old one. Members must know of one step before the next is proposed.
func RotateGossipKey() []Command {
	key := randomBytes(gossipKeySize)
	return []Command{{Op: opGossipAdd, Key: key}, {Op: opGossipUse, Key: key}, {Op: opGossipDrop, Key: key}}
}

// NodeKey is the key id of the certificate that member id presents; empty if none is recorded.
func (s *State) NodeKey(id ring.NodeID) string {
	if keys := s.Keys.Nodes[id]; len(keys) > 0 {
		return keys[len(keys)-1]
	}
	return ""
}

// Revoked reports whether a member that is gone has had the key, and no present one uses it.
func (s *State) Revoked(keyID string) bool {
	revoked := false
	for i := range s.Members {
		switch m := &s.Members[i]; {
		case !m.Gone() && s.NodeKey(m.ID) == keyID:
			return false
		case m.Gone() && !m.Home && slices.Contains(s.Keys.Nodes[m.ID], keyID):
			revoked = true
		}
	}
	return revoked
}

func (s *State) nodeKey(id ring.NodeID, keyID string) (bool, error) {
	if !s.Current(id) {
		return false, wire.Errorf(wire.Refused, "node %q is no member of this cluster", id)
	}
	if s.NodeKey(id) == keyID {
		return false, nil
	}
	s.Keys.Nodes = withEntry(s.Keys.Nodes, id, appendBounded(s.Keys.Nodes[id], keyID, nodeKeysKept))
	return true, nil
}

func (s *State) useToken(t *UsedToken, now int64) (bool, error) {
	switch {
	case t == nil:
		return false, wire.Errorf(wire.BadRequest, "no join token given")
	case slices.Contains(s.Keys.UsedTokens, *t): // a retry after a lost reply
		return false, nil
	case slices.ContainsFunc(s.Keys.UsedTokens, func(u UsedToken) bool { return u.ID == t.ID }):
		return false, wire.Errorf(wire.Refused, "the join token was used")
	}
	old := func(u UsedToken) bool { return u.Expires < now-tokenMemory.Milliseconds() }
	s.Keys.UsedTokens = append(slices.DeleteFunc(slices.Clone(s.Keys.UsedTokens), old), *t)
	return true, nil
}

func (s *State) gossipKey(op string, key []byte) (bool, error) {
	switch {
	case len(key) != gossipKeySize:
		return false, wire.Errorf(wire.BadRequest, "gossip key of %d bytes, want %d", len(key), gossipKeySize)
	case op == opGossipAdd:
		s.Keys.SpareGossip = key
	case op == opGossipUse && bytes.Equal(key, s.Keys.SpareGossip):
		s.GossipKey, s.Keys.SpareGossip = key, s.GossipKey
	case op == opGossipDrop && bytes.Equal(key, s.GossipKey):
		s.Keys.SpareGossip = nil
	default:
		return false, wire.Errorf(wire.Conflict, "another rotation of the gossip key has begun")
	}
	return true, nil
}

// noGossipKey replaces the key in the State that tells a former member of its removal.
var noGossipKey = make([]byte, gossipKeySize)

func (s *State) redacted() bool { return bytes.Equal(s.GossipKey, noGossipKey) }

// stateFor is changesSince for node id, without the secrets if it has left. Before KeysVersion
// the State has none that it does not know.
func (s *Store) stateFor(id ring.NodeID, epoch ring.Epoch, delta bool) ([]byte, error) {
	b, err := s.changesSince(epoch, delta)
	switch st := *s.State(); { // read afterwards: at least as new as b
	case st.redacted():
		return nil, wire.Errorf(wire.Unavailable, "this node has left the cluster")
	case st.Format >= KeysVersion && !st.Current(id):
		st.GossipKey = noGossipKey
		st.Keys = Keys{}
		st.Users = nil
		return st.Encode()
	}
	return b, err
}
