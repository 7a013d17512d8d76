package node

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Timing of address verification. A DNS name may take half a minute to propagate.
const (
	verifyRetry   = time.Second
	verifyTimeout = 40 * time.Second
)

// addrAnnounced handles a report that a member has moved to addr or has another generation. Anyone
// can send such a report, so it is trusted only once the member answers at addr. It does not block.
func (c *core) addrAnnounced(id ring.NodeID, addr string) {
	if id == c.self.ID || !c.hasMeta.Load() || !c.isCurrent(id) || wire.CheckAddr(addr) != nil {
		return
	}
	c.book.former.vacate(addr)
	c.book.mu.Lock()
	defer c.book.mu.Unlock()
	if _, looking := c.book.unverified[id]; looking || c.tasks.Go(func() { c.verifyAddr(id) }) {
		c.book.unverified[id] = addr
	}
}

// verifyAddr probes a member's announced address until a node answers or verifyTimeout passes.
func (c *core) verifyAddr(id ring.NodeID) {
	for begun := time.Now(); ; {
		addr, _ := c.book.pendingAddr(id, "")
		i, err := introduceWithin(c.ctx, callBackTimeout, addr, c.identity(), wire.Introduction{})
		if err == nil && i.NodeID == string(id) && i.ClusterID == c.clusterID {
			c.book.put(i.Introduction)
			c.verifiedGeneration(id, i.Generation)
		}
		if err != nil && time.Since(begun) < verifyTimeout {
			if !system.Sleep(c.ctx, verifyRetry) {
				return
			}
			continue
		}
		if _, done := c.book.pendingAddr(id, addr); done {
			return
		}
	}
}

// pendingAddr returns a member's unverified address. If that equals at, the address just probed,
// the entry is removed and settled is true.
func (b *addressBook) pendingAddr(id ring.NodeID, at string) (addr string, settled bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	addr = b.unverified[id]
	if addr == at {
		delete(b.unverified, id)
	}
	return addr, addr == at
}

// introduceRequest is the body of OpIntroduce.
type introduceRequest struct {
	wire.Introduction
	Init bool `json:"init,omitempty"` // create a cluster first; a node that has one ignores this
}

// introduceReply is the reply to OpIntroduce.
type introduceReply struct {
	wire.Introduction
	Incarnation uint64 `json:"incarnation,omitempty"` // 0 from older versions
	LostLog     bool   `json:"lost_log,omitempty"`    // it takes no part in raft
	Forked      bool   `json:"forked,omitempty"`      // it knows that the metadata has two histories
	Placement   uint32 `json:"placement,omitempty"`   // metadata.State.Placement; only if Forked

	Seeds   []string     `json:"seeds,omitempty"`   // of a node without a cluster, sorted; older versions name none
	Shape   clusterShape `json:"shape,omitzero"`    // of the cluster that such a node would create
	Created bool         `json:"created,omitempty"` // this request has created the cluster
}

// callBackTimeout bounds one probe of a node's advertised address.
const callBackTimeout = 2 * time.Second

// callBack checks that a joining node is reachable at its advertised address. Older versions do not
// reply before they have a cluster, so an accepted connection that times out passes too.
func (c *core) callBack(ctx context.Context, m *metadata.Member) error {
	who := c.identity()
	who.Trust = c.n.tls.trust() // checkJoiner has asked the ring, which may know m as a former member
	i, err := introduceWithin(ctx, callBackTimeout, m.Addr, who, wire.Introduction{})
	const see = "see its --advertise, the host that others dial, and its --addr"
	switch {
	case err == nil && i.NodeID != string(m.ID):
		return wire.Errorf(wire.Refused, "node %s says that it is reached at %s, and there answers node %s: %s", m.Name, m.Addr, i.Name, see)
	case err == nil && i.Incarnation != 0 && i.Incarnation != m.Incarnation:
		return wire.Errorf(wire.Conflict, "node %s has started again since it asked", m.Name)
	case err == nil, reached(err) && errors.Is(err, os.ErrDeadlineExceeded):
		return nil
	case errors.Is(err, wire.ErrForeign):
		return wire.Errorf(wire.Refused, "node %s says that it is reached at %s, and %v: %s", m.Name, m.Addr, err, see)
	}
	return wire.Errorf(wire.Conflict, "%s cannot reach node %s at %s (%v): %s", c.self.Name, m.Name, m.Addr, err, see)
}

const joiningItself = "the node there is itself joining another cluster: wait until it has, or join by another member"

// checkSelf warns if this node does not answer at its own advertised address. It only warns,
// because not every network routes that address back to the node.
func (c *core) checkSelf() {
	for begun := time.Now(); ; {
		ctx, cancel := context.WithTimeout(c.ctx, callBackTimeout)
		i, err := introduceTo(ctx, c.self.Addr, c.identity(), wire.Introduction{})
		cancel()
		switch {
		case c.ctx.Err() != nil || err == nil && i.NodeID == string(c.self.ID):
			return
		case err == nil, time.Since(begun) > verifyTimeout:
			c.n.log.Warn("others are told that this node is at an address where it does not reach itself: see --advertise and --addr",
				"addr", c.self.Addr, "there", i.Name, "err", err)
			return
		}
		if !system.Sleep(c.ctx, verifyRetry) {
			return
		}
	}
}
