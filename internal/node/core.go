package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/indexes"
	"github.com/ringcore/ringcore/internal/node/leaderzones"
	"github.com/ringcore/ringcore/internal/node/resize"
	"github.com/ringcore/ringcore/internal/node/slowness"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/alarm"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/tries"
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

	trips    *roundtrip.Table
	live     *dataplane.Liveness
	server   *dataplane.Server
	peers    *dataplane.Peers
	clocks   *dataplane.Clocks
	cork     *socket.Cork
	gossip   *dataplane.Gossip
	router   *dataplane.Router
	meta     *metadata.Store
	hasMeta  atomic.Bool                  // meta is set; checked by callbacks that may run during open
	host     atomic.Pointer[host.Manager] // see vnodes
	resizer  *resize.Resizer
	resizing sync.WaitGroup // of the resizer
	registry *registry
	brake    brake
	tries    *tries.Table
	permits  *permits.Broker
	home     permitHome
	workers  *exchange.Exchange
	tally    tally.Board
	indexes  *indexes.Keeper
	zones    leaderzones.Keeper
	alarms   alarm.Set
	trust    ringTrust
	book     *addressBook
	contact  firstContact
	leads    leadCheck
	view     *view.Cluster

	strangerCalled chan struct{}          // capacity 1: an unknown node has called as a member; see watchSeeds
	otherHistory   atomic.Pointer[string] // see noteOtherHistory

	gossipKeys gossipKeys
	pace       atomic.Pointer[slowness.Pace] // nil before the first reading
	avoided    atomic.Pointer[avoidedMembers]
	fetching   atomic.Bool // newer metadata is being fetched

	ctx    context.Context // ends when the core closes
	cancel context.CancelFunc
	tasks  system.Group
}

// watchStorage stops the node when the commit log or the journal fails, since writes would no
// longer be durable, or when the local metadata cannot follow the cluster's.
func (c *core) watchStorage() {
	for {
		replaced := c.n.nextChange()
		vnodes := c.vnodes()
		select {
		case <-replaced:
			continue
		case <-vnodes.StorageFailed():
			c.n.fail(storageError(vnodes.StorageErr()))
		case <-vnodes.JournalFailed():
			c.n.fail(fmt.Errorf("the vnodes' journal failed, so this node stops; see to its disk and start it again: %w", vnodes.JournalErr()))
		case <-c.meta.Failed():
			c.n.fail(fmt.Errorf("this node cannot be a member of its cluster as it is: %w", c.meta.Err()))
		case <-c.ctx.Done():
		}
		return
	}
}

func storageError(err error) error {
	if errors.Is(err, datadir.ErrSwapped) {
		return swappedError(err)
	}
	return fmt.Errorf("the commit log failed, so this node stops; see to its disk and start it again: %w", err)
}

// close stops all components, each before those that it depends on.
func (c *core) close() error {
	if c.router != nil {
		c.tries.Hold(true)
		c.vnodes().HandOver()
	}
	if c.tries != nil {
		c.tries.Close() // while their outcomes can still be stored
		c.workers.Close()
		c.permits.Close()
		c.home.older.close()
	}
	c.tasks.Stop()
	c.home.older.close() // in case a new State has just started it again
	c.cancel()
	c.resizing.Wait() // from here on the host stays
	var errs []error
	if c.gossip != nil {
		if err := c.gossip.Leave(200 * time.Millisecond); err != nil { // peers will detect the stop anyway
			c.n.log.Debug("gossip not left", "err", err)
		}
	}
	if c.router != nil {
		c.router.LastCalls()
	}
	if c.vnodes() != nil {
		c.vnodes().LastCommands()
	}
	if c.router != nil {
		c.router.Idle(c.trips.Wait(time.Second, 2*roundtrip.Call)) // let writes in flight finish with a definite result
	}
	if c.server != nil {
		c.server.GoAway(c.trips.Wait(500*time.Millisecond, roundtrip.Call))
		errs = append(errs, c.server.Close())
	}
	if c.router != nil {
		c.router.Close()
	}
	if c.vnodes() != nil {
		errs = append(errs, c.vnodes().Close())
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
// Its streams are no such sign: over a link that is broken one way it opens them all the time.
func (c *core) sawPeer(id ring.NodeID) {
	if c.isCurrent(id) {
		c.live.Worked(id)
		c.contact.called.Store(id, time.Now())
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

// stuckAfter is how long a transfer may make no progress while its driving node is responsive. A
// driver whose attempts fail aborts sooner by itself; this catches a hung vnode or disk.
const stuckAfter = 2 * time.Minute

// watchTransfers aborts stuck transfers while this node is the leader, until the core closes. The
// retry cannot succeed while the same node hangs, but the abort releases any gate waiting for the
// outcome and records the cause in the history.
func (c *core) watchTransfers() {
	tick := time.NewTicker(stuckAfter / 16)
	defer tick.Stop()
	watch := stuckWatch{patience: stuckAfter}
	for {
		select {
		case <-tick.C:
		case <-c.ctx.Done():
			return
		}
		open := c.meta.State().Transfers
		if !c.meta.Leading() || len(open) == 0 {
			watch.idle = nil
			continue
		}
		for _, x := range watch.findStuck(time.Now(), open, c.view.Newest().Progress(c.ctx)) {
			c.n.log.Warn("transfer is stuck and given up", "transfer", x.ID, "partition", x.Partition, "node", x.Driver(), "err", x.reason)
			ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
			if err := c.meta.AbortTransfer(ctx, x.ID, x.reason); err != nil && c.ctx.Err() == nil {
				c.n.log.Info("stuck transfer not given up", "transfer", x.ID, "err", err)
			}
			cancel()
		}
	}
}

// stuckWatch finds transfers that are stuck.
type stuckWatch struct {
	patience time.Duration
	idle     map[string]time.Time // by session: since when its driver has not listed it
}

// stuck is a transfer that makes no progress.
type stuck struct {
	metadata.Transfer
	reason string
}

// findStuck compares the open transfers with their drivers' reports. Drivers that did not answer
// are left to failure detection.
func (w *stuckWatch) findStuck(now time.Time, open []metadata.Transfer, said map[ring.NodeID][]host.Progress) (all []stuck) {
	idle := make(map[string]time.Time)
	for _, t := range open {
		list, answers := said[t.Driver()]
		if !answers {
			continue
		}
		still := time.Duration(0)
		phase := ""
		for i := range list {
			if list[i].Session.ID == t.ID {
				still = list[i].Still
				phase = list[i].Phase
			}
		}
		if phase == "" {
			since, known := w.idle[t.ID]
			if !known {
				since = now
			}
			idle[t.ID] = since
			still = now.Sub(since)
			phase = "not begun"
		}
		if still > w.patience {
			all = append(all, stuck{t, fmt.Sprintf("stuck: its driving node is up, and nothing has happened for %s (%s)", still.Round(time.Second), phase)})
		}
	}
	w.idle = idle
	return all
}
