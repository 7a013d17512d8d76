package exchange

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// callTime is how long a member has to answer, apart from what the request waits for there.
const callTime = time.Second

var errUnreachable = wire.Errorf(wire.Unavailable, "the member cannot be reached")

// detour asks a member to pass a request on, around a broken link.
//
// A partition keeps a leader that reaches a majority of its replicas. So that leader may be cut off from a worker's node for
// as long as the link is broken. The worker would not notice: it changes nodes only after a poll without tries, and other
// partitions may keep it busy.
type detour struct {
	To      ring.NodeID   `json:"to"`
	Request *Request      `json:"request"`
	Wait    time.Duration `json:"wait"` // see call
}

// call sends a request to a member, which may be this node. wait is how long the member may delay its reply.
//
// It sends the request only once, since it may have been served even if the call fails.
func (x *Exchange) call(ctx context.Context, node ring.NodeID, r *Request, wait time.Duration) (Reply, error) {
	if node == x.cfg.Self || x.cfg.Up(node) || !x.cfg.MayDetour(node) {
		return x.callDirectly(ctx, node, r, wait)
	}
	reached := slices.DeleteFunc(x.cfg.Others(), func(other ring.NodeID) bool { return !x.cfg.Up(other) })
	if len(reached) == 0 {
		return Reply{}, errUnreachable
	}
	choice := x.through.Load()
	reply, err := x.callDirectly(ctx, reached[choice%uint64(len(reached))], &Request{Detour: &detour{To: node, Request: r, Wait: wait}}, wait)
	if err != nil {
		x.through.CompareAndSwap(choice, choice+1)
	}
	return reply, err
}

// callDirectly is call without a detour.
func (x *Exchange) callDirectly(ctx context.Context, node ring.NodeID, r *Request, wait time.Duration) (Reply, error) {
	if node == x.cfg.Self {
		return x.Serve(ctx, r)
	}
	if !x.cfg.Up(node) {
		return Reply{}, errUnreachable
	}
	ctx, cancel := context.WithTimeout(ctx, wait+x.cfg.Stretch(callTime))
	defer cancel()
	return x.cfg.Call(ctx, node, r)
}
