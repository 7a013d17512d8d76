package node

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Times of a claim: a name may take half a minute until it can be resolved everywhere.
const (
	claimRetry    = time.Second
	claimPatience = 40 * time.Second
)

// claimed is told that a member is at addr now, or that it is of another generation. Anybody
// can say so, in a single frame: it counts when the member has answered there itself. It does
// not block.
func (c *core) claimed(id ring.NodeID, addr string) {
	if id == c.self.ID || !c.hasMeta.Load() || !c.isCurrent(id) || wire.CheckAddr(addr) != nil {
		return
	}
	c.book.former.vacate(addr)
	c.book.mu.Lock()
	defer c.book.mu.Unlock()
	if _, looking := c.book.claims[id]; looking || c.spawn(func() { c.look(id) }) {
		c.book.claims[id] = addr
	}
}

// look asks for the member where it is said to be, until somebody answers there.
func (c *core) look(id ring.NodeID) {
	for begun := time.Now(); ; {
		addr, _ := c.book.claim(id, "")
		ctx, cancel := context.WithTimeout(c.ctx, callBackTimeout)
		i, err := introduceTo(ctx, addr, c.identity(), wire.Introduction{})
		cancel()
		if err == nil && i.NodeID == string(id) && i.ClusterID == c.clusterID {
			c.book.put(i.Introduction)
			c.provenGeneration(id, i.Generation)
		}
		if err != nil && time.Since(begun) < claimPatience {
			if !pause(c.ctx, claimRetry) {
				return
			}
			continue
		}
		if _, done := c.book.claim(id, addr); done {
			return
		}
	}
}

// claim is where a member is said to be now. If that is still at, it is settled and forgotten.
func (b *addressBook) claim(id ring.NodeID, at string) (addr string, settled bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if addr = b.claims[id]; addr == at {
		delete(b.claims, id)
	}
	return addr, addr == at
}

// introduced is the answer to OpIntroduce.
type introduced struct {
	wire.Introduction
	Incarnation uint64 `json:"incarnation,omitempty"` // 0 from versions that do not say it
}

// callBackTimeout is how long a newcomer may take to answer its cluster.
const callBackTimeout = 2 * time.Second

// callBack finds out whether a node that asks to be admitted is where it says that others reach
// it. One of an older version that belongs to no cluster yet is silent: that it listens must do.
func (c *core) callBack(ctx context.Context, m *metadata.Member) error {
	ctx, cancel := context.WithTimeout(ctx, callBackTimeout)
	defer cancel()
	who := c.identity()
	who.Trust = c.n.tls.trust() // checkJoiner has asked the ring, which may know m as a former member
	i, err := introduceTo(ctx, m.Addr, who, wire.Introduction{})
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

// lobby answers for a node that belongs to no cluster yet: the one that it asks to join calls back.
type lobby struct{ self introduced }

// Serve answers who the node is.
func (l lobby) Serve(r *dataplane.Request) {
	switch r.Op {
	case wire.OpIntroduce:
		body, err := json.Marshal(l.self)
		if err != nil {
			r.Reply(wire.Internal, 0, []byte(err.Error()))
			return
		}
		r.Reply(wire.OK, 0, body)
	case wire.OpJoin:
		r.Reply(wire.Conflict, 0, []byte(joiningItself))
	default:
		r.Reply(wire.NotSupported, 0, unknownOp(r.Op))
	}
}

const joiningItself = "the node there is itself joining another cluster: wait until it has, or join by another member"
