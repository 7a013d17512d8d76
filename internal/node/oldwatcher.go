package node

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// A watcher of release 30fa2c8 does not name its ring's size. It begins with OpFeed for the first of the keys 0, 1, 2 …
// in each partition that it knows, and fails if one is refused. One that knows too few must not begin.

// refusalDelay is how long a refusal waits: for a proof, and so that the client has the new ring when it tries again.
const refusalDelay = 250 * time.Millisecond

var errOldWatcher = wire.Errorf(wire.PositionGone, "the ring has got more partitions, and this watcher may know too few: watch again")

// serveOldWatcher takes a client's request if it may begin such a watch, and reports whether it has.
func (c *core) serveOldWatcher(r *dataplane.Request) bool {
	if r.From != "" || r.Op != wire.OpCommand || r.Service != kvServiceID || len(r.Body) == 0 || !codec.OpFeed.Is(r.Body[len(r.Body)-1:]) {
		return false
	}
	call, err := wire.ParseCall(r.Body)
	const ofNodes = wire.CallRestore | wire.CallDeliver | wire.CallBatch // Router.Serve refuses these, and Command does not
	if err != nil || call.Flags&ofNodes != 0 || !codec.OpFeed.Is(call.Body) || codec.FeedRouteSize(call.Key) != 0 {
		return false
	}
	return c.tasks.Go(func() {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(c.ctx, cancel)()
		reply, err := c.router.Command(ctx, codec.Service, call) // first, since it may wait for the switch
		if err == nil && !knowsAllPartitions(ctx, r, &call, c.meta.Ring()) {
			err = errOldWatcher
		}
		c.answer(r, reply, err)
	})
}

// watchNote names, among the notes of a connection, what it has shown of a bucket's watchers since a resize.
type watchNote struct {
	resized ring.Epoch
	bucket  string
}

// The values of a watchNote.
const (
	watcherRefused = 1 + iota
	watcherProven
)

// knowsAllPartitions judges an older watcher's request by ring g. The request's epoch can be newer than the watcher's
// ring. So a connection that has carried an older ring must also ask by a key that the older ring has no use for.
func knowsAllPartitions(ctx context.Context, r *dataplane.Request, call *wire.Call, g *ring.Ring) bool {
	if ring.Epoch(r.Epoch) < g.Resized() {
		system.Sleep(ctx, refusalDelay)
		return false
	}
	if ring.Epoch(r.FirstEpoch()) >= g.Resized() {
		return true
	}
	noted, _ := r.Notes().LoadOrStore(watchNote{g.Resized(), call.Bucket}, new(atomic.Int32))
	note := noted.(*atomic.Int32)
	if !routedBefore(g, call) {
		note.Store(watcherProven)
	}
	if note.Load() != 0 { // after a refusal too: the other keys may never come this way
		return true
	}
	for end := time.Now().Add(refusalDelay); note.Load() != watcherProven; {
		if !time.Now().Before(end) || !system.Sleep(ctx, 5*time.Millisecond) {
			note.CompareAndSwap(0, watcherRefused)
			return false
		}
	}
	return true
}

// routedBefore reports whether call's key was the first of its partition before the last resize.
func routedBefore(g *ring.Ring, call *wire.Call) bool {
	q := g.Policy.Resizes[len(g.Policy.Resizes)-1].From
	locate := func(key []byte) ring.Partition { return ring.Locate(g.Position(call.Bucket, key), q) }
	for i, p := int64(0), locate(call.Key); ; i++ {
		if key := strconv.AppendInt(nil, i, 36); locate(key) == p {
			return string(key) == string(call.Key)
		}
	}
}
