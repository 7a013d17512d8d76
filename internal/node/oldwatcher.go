package node

import (
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// oldRingLinger is how long a client that has shown a ring from before a resize may still act on it.
const oldRingLinger = time.Second

var errOldWatcher = wire.Errorf(wire.PositionGone, "the ring has just got more partitions, and this client may know too few: watch again in a second")

// refuseOldWatcher answers a client's request that would begin a watch on too few partitions, and reports whether it has.
// The watchers of release 30fa2c8 do not name their ring's size, and a request's epoch may be newer than their ring.
// So they cannot begin around the switch, nor just after any client has asked with the old ring.
func (c *core) refuseOldWatcher(r *dataplane.Request) bool {
	now := c.meta.Ring()
	if r.From == "" && r.Epoch != 0 && ring.Epoch(r.Epoch) < now.Resized() {
		c.oldRingSeen.Store(new(time.Now()))
	}
	seen := c.oldRingSeen.Load()
	if seen != nil && time.Since(*seen) > oldRingLinger && c.oldRingSeen.CompareAndSwap(seen, nil) {
		seen = nil
	}
	if seen == nil && now.Policy.Split.Phase < ring.Draining || r.From != "" || r.Op != wire.OpCommand || r.Service != kvServiceID {
		return false
	}
	call, err := wire.ParseCall(r.Body)
	refused := err == nil && codec.OpFeed.Is(call.Body) && codec.FeedRouteSize(call.Key) == 0
	if refused {
		c.answer(r, nil, errOldWatcher)
	}
	return refused
}
