package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/internal/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// core connects the metadata, data plane and vnodes of a node in one cluster. A node that joins
// another cluster closes its core and opens a new one.
type core struct {
	n         *Node
	clusterID string
	self      metadata.Member
	staged    bool // this node's join was still staged when the core opened
	caps      capabilities
	// generation is the metadata's generation. It is set before anything listens, and is constant
	// while the core is open.
	generation wire.Generation

	live      *dataplane.Liveness
	server    *dataplane.Server
	peers     *dataplane.Peers
	clocks    *dataplane.Clocks
	cork      *socket.Cork
	gossip    *dataplane.Gossip
	router    *dataplane.Router
	meta      *metadata.Store
	hasMeta   atomic.Bool // meta is set; checked by callbacks that may run during open
	vnodes    *host.Manager
	hasVnodes atomic.Bool // vnodes is set
	registry  *registry
	trust     ringTrust
	book      *addressBook
	view      *view.Cluster

	gossipKeys gossipKeys
	fetching   atomic.Bool // newer metadata is being fetched

	ctx    context.Context // ends when the core closes
	cancel context.CancelFunc
	tasks  system.Group
}

// watchStorage stops the node when the commit log or the journal fails, since writes would no
// longer be durable, or when the local metadata cannot follow the cluster's.
func (c *core) watchStorage() {
	select {
	case <-c.vnodes.StorageFailed():
		c.n.fail(fmt.Errorf("the commit log failed, so this node stops; see to its disk and start it again: %w", c.vnodes.StorageErr()))
	case <-c.vnodes.JournalFailed():
		c.n.fail(fmt.Errorf("the vnodes' journal failed, so this node stops; see to its disk and start it again: %w", c.vnodes.JournalErr()))
	case <-c.meta.Failed():
		c.n.fail(fmt.Errorf("this node cannot be a member of its cluster as it is: %w", c.meta.Err()))
	case <-c.ctx.Done():
	}
}

// close stops all components, each before those that it depends on.
func (c *core) close() error {
	if c.router != nil {
		c.vnodes.HandOver()
	}
	c.tasks.Stop()
	c.cancel()
	var errs []error
	if c.gossip != nil {
		if err := c.gossip.Leave(200 * time.Millisecond); err != nil { // peers will detect the stop anyway
			c.n.log.Debug("gossip not left", "err", err)
		}
	}
	if c.router != nil {
		c.router.LastCalls()
	}
	if c.vnodes != nil {
		c.vnodes.LastCommands()
	}
	if c.router != nil {
		c.router.Idle(time.Second) // let writes in flight finish with a definite result
	}
	if c.server != nil {
		c.server.GoAway(500 * time.Millisecond)
		errs = append(errs, c.server.Close())
	}
	if c.router != nil {
		c.router.Close()
	}
	if c.vnodes != nil {
		errs = append(errs, c.vnodes.Close())
	}
	if c.gossip != nil {
		errs = append(errs, c.gossip.Close())
	}
	c.tasks.Close()
	if c.meta != nil {
		errs = append(errs, c.meta.Close())
	}
	if c.peers != nil {
		errs = append(errs, c.peers.Close())
	}
	return errors.Join(errs...)
}

func (c *core) epoch() uint64 {
	if !c.hasMeta.Load() {
		return 0
	}
	return uint64(c.meta.Ring().Epoch)
}

// isMember reports whether id may connect. Former members may, so that they learn that they have
// left.
func (c *core) isMember(id ring.NodeID) bool {
	_, ok := c.meta.State().Member(id)
	return ok
}

// sawPeer takes a member's new connection for requests as a sign that it has started or can be reached again.
// Its streams are no such sign: behind a one-way cut it opens them all the time.
func (c *core) sawPeer(id ring.NodeID) {
	if c.isCurrent(id) {
		c.live.Worked(id)
	}
	c.peers.Saw(id)
}

// isCurrent reports whether id is a member that has not left. Gossip from other nodes is ignored.
func (c *core) isCurrent(id ring.NodeID) bool { return c.meta.State().Current(id) }

// others are the members besides this node that have not left; nil while they are not
// known.
func (c *core) others() []ring.NodeID {
	if !c.hasMeta.Load() {
		return nil
	}
	return c.meta.State().Others(c.self.ID)
}

func (c *core) name(id ring.NodeID) string { return c.meta.State().NameOf(id) }
