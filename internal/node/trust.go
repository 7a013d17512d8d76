package node

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// leaveGrace is how long a member that left gracefully may finish requests in flight.
const leaveGrace = 10 * time.Second

var errRevoked = errors.New("the certificate was that of a member that has been removed: " +
	"make a new one (ringcore certs node), or use a join token with an empty --certs-dir")

// ringTrust checks the certificates of nodes against the ring.
type ringTrust struct {
	*dataplane.Trust          // nil without TLS
	disconnected     sync.Map // ids of former members whose leaveGrace is over
}

// openTrust sets c.trust. st is the State that the core opens with, and may be nil.
func (c *core) openTrust(st *metadata.State) error {
	c.trust.Trust = c.n.tls.trust()
	if c.trust.Trust == nil {
		return nil
	}
	if st == nil {
		st = new(metadata.State)
	}
	c.trust.Check = func(id ring.NodeID, cert *x509.Certificate) error {
		if c.hasMeta.Load() {
			return c.trust.check(c.meta.State(), id, cert)
		}
		return c.trust.check(st, id, cert)
	}
	members := 0
	for _, m := range st.Members {
		if m.Gone() {
			c.trust.disconnected.Store(m.ID, true)
		} else {
			members++
		}
	}
	if err := c.trust.check(st, c.self.ID, c.n.tls.files.Leaf()); err != nil && members > 1 && st.Current(c.self.ID) {
		return fmt.Errorf("the other members would refuse this node: %w", err)
	}
	return nil
}

// check reports why the holder of cert is not node id. A node that st does not know passes
// unless it is revoked: all that it can do is ask to join.
func (t *ringTrust) check(st *metadata.State, id ring.NodeID, cert *x509.Certificate) error {
	m, known := st.Member(id)
	key := certs.KeyID(cert)
	switch {
	case t.removed(st, id):
		return dataplane.ErrRemoved
	case m.Gone() && slices.Contains(st.Keys.Nodes[id], key):
		return nil
	case st.Revoked(key):
		return errRevoked
	case known && !m.Gone():
		if err := certs.Covers(cert, hostOf(m.Addr)); err != nil {
			return fmt.Errorf("%w, where the cluster knows this member: to move a node, name both hosts in its certificate", err)
		}
	}
	return nil
}

// removed reports whether id is a former member that may only learn of its removal.
func (t *ringTrust) removed(st *metadata.State, id ring.NodeID) bool {
	if st.Current(id) {
		return false
	}
	m, _ := st.Member(id)
	_, over := t.disconnected.Load(id)
	return m.Forced || over
}

// refuseRemoved rejects a removed member's request, unless it reads the State, and reports whether
// it did.
func (c *core) refuseRemoved(r *dataplane.Request) bool {
	if c.trust.Trust == nil || r.From == "" || r.Op == wire.OpRing || r.Op == wire.OpWatch || !c.trust.removed(c.meta.State(), r.From) {
		return false
	}
	r.Reply(wire.NotMember, c.epoch(), []byte(dataplane.ErrRemoved.Error()))
	return true
}

// checkJoiner reports why the caller of r may not join as m.
func (c *core) checkJoiner(r *dataplane.Request, m *metadata.Member) error {
	cert := r.Certificate()
	switch {
	case cert == nil: // the server takes plain text
		return nil
	case m.ID != r.From:
		return wire.Errorf(wire.Refused, "a node can only ask for itself to be admitted")
	case c.meta.State().Revoked(certs.KeyID(cert)):
		return wire.Errorf(wire.Refused, "%v", errRevoked)
	}
	if err := certs.Covers(cert, hostOf(m.Addr)); err != nil {
		return wire.Errorf(wire.Refused, "%v", err)
	}
	return nil
}

// auditJoin records a join at a secure node. It has no user: the joiner's key stands for one.
func (c *core) auditJoin(r *dataplane.Request, req *metadata.JoinRequest, err error) {
	if c.n.tls == nil || req.Follow || err != nil && !c.n.tls.logRate.Allow() {
		return
	}
	key := "none"
	if cert := r.Certificate(); cert != nil {
		key = certs.KeyID(cert)
	}
	log := c.n.log.With("listener", "node", "remote", r.RemoteAddr(), "op", "join", "name", fmt.Sprintf("%.128s", req.Member.Name), "key", key)
	if err != nil {
		log.Warn("audit: refused", "err", fmt.Sprintf("%.500s", err))
		return
	}
	log.Info("audit: change", "staged", req.Staged)
}

// eachState calls fn with every new State, and at least every reloadEvery, until the core closes.
func (c *core) eachState(fn func(*metadata.State)) {
	for c.ctx.Err() == nil {
		changed := c.meta.Changed()
		fn(c.meta.State())
		select {
		case <-changed:
		case <-time.After(reloadEvery):
		case <-c.ctx.Done():
		}
	}
}

// disconnectRemoved ends the connections of members that are gone.
func (c *core) disconnectRemoved() {
	present := make(map[ring.NodeID]time.Time) // when each was last seen as a member
	c.eachState(func(st *metadata.State) {
		for _, m := range st.Members {
			if !m.Gone() {
				present[m.ID] = time.Now()
				c.trust.disconnected.Delete(m.ID) // a staged join that was cleared can be repeated
			} else if m.Forced || time.Since(present[m.ID]) > leaveGrace {
				if _, was := c.trust.disconnected.Swap(m.ID, true); !was {
					c.server.Disconnect(m.ID)
					c.peers.Disconnect(m.ID)
				}
			}
		}
	})
}

// recordKey keeps the key of this node's certificate in the metadata, so that removing the
// member revokes it.
func (c *core) recordKey() {
	c.eachState(func(st *metadata.State) {
		key := certs.KeyID(c.n.tls.files.Leaf())
		if st.NodeKey(c.self.ID) == key || !st.Current(c.self.ID) || st.Common(metadata.MetadataCapability) < metadata.KeysVersion {
			return
		}
		if err := c.meta.Propose(c.ctx, metadata.NodeKey(c.self.ID, key)); err != nil {
			c.n.log.Debug("certificate not recorded yet", "err", err)
		}
	})
}

// gossipKeys keeps gossip's keys ahead of the visible State, so that a node which reports an epoch uses its keys.
type gossipKeys struct {
	mu     sync.Mutex
	gossip *dataplane.Gossip // nil until it is open
	state  *metadata.State   // the newest one
}

// useGossipKeys gives gossip the keys of st, unless it has newer ones.
func (c *core) useGossipKeys(st *metadata.State) {
	k := &c.gossipKeys
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.state == nil || st.Epoch > k.state.Epoch {
		k.state = st
	}
	if k.gossip == nil || !k.state.Current(c.self.ID) { // former members get no keys
		return
	}
	if err := k.gossip.SetKeys(k.state.GossipKey, k.state.Keys.SpareGossip); err != nil {
		c.n.log.Error("gossip keys not installed", "err", err)
	}
}

// beginGossipKeys lets gossip, which has just been opened, follow the State.
func (c *core) beginGossipKeys() {
	c.gossipKeys.mu.Lock()
	c.gossipKeys.gossip = c.gossip
	c.gossipKeys.mu.Unlock()
	c.useGossipKeys(c.meta.State())
}
