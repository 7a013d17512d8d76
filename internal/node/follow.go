package node

import (
	"context"
	"iter"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/follow"
)

var (
	errStopped    = wire.Errorf(wire.ShuttingDown, "the node has stopped, or is about to: ask another node, or this one after its restart")
	errNoAwaiting = wire.Errorf(wire.NotSupported, "not all members have the capability %s", wire.FollowCapability)
)

// Follow implements ringcore.Node.Follow.
func (n *Node) Follow(ctx context.Context, service string, call wire.Call) iter.Seq2[[]byte, error] {
	source := n.source(service)
	source.Closed = n.subscriptions.Done()
	source.Query = func(ctx context.Context, call wire.Call) ([]byte, error) {
		ctx, release := n.whileSubscribed(ctx)
		defer release()
		return n.Query(ctx, service, call)
	}
	source.Await = func(ctx context.Context, call wire.Call, done func([]byte, error)) {
		ctx, release := n.whileSubscribed(ctx)
		n.Await(ctx, service, call, func(reply []byte, err error) {
			release()
			done(reply, err)
		})
	}
	return follow.Replies(ctx, source, call)
}

// whileSubscribed returns a context that also ends with the node's subscriptions.
func (n *Node) whileSubscribed(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(n.subscriptions, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// FollowReadOnly is Follow for a reader that changes no reply, and so needs no copies. It serves the HTTP API, whose
// streams end with their server.
func (n *Node) FollowReadOnly(ctx context.Context, service string, call wire.Call) iter.Seq2[[]byte, error] {
	source := n.source(service)
	source.ReadOnly = true
	return follow.Replies(ctx, source, call)
}

func (n *Node) source(service string) follow.Source {
	return follow.Source{
		Query:  func(ctx context.Context, call wire.Call) ([]byte, error) { return n.Query(ctx, service, call) },
		Await:  func(ctx context.Context, call wire.Call, done func([]byte, error)) { n.Await(ctx, service, call, done) },
		Closed: n.ctx.Done(), ErrClosed: errStopped,
	}
}

// Await is a follow.Await for any service.
func (n *Node) Await(ctx context.Context, service string, call wire.Call, done func([]byte, error)) {
	switch c, err := n.servingCall(ctx, service, call.Body); {
	case err != nil:
		done(nil, err)
	case c.capability(wire.FollowCapability) == 0:
		done(nil, errNoAwaiting)
	default:
		c.router.Await(ctx, service, call, done)
	}
}

func (k kvCluster) Await(ctx context.Context, service string, call wire.Call, done func([]byte, error)) {
	k.n.Await(ctx, service, call, done)
}

func (k kvCluster) Closed() <-chan struct{} { return k.n.subscriptions.Done() }

// refuseAwait answers a wire.OpAwait that some member would not know, and reports whether it has.
func (c *core) refuseAwait(r *dataplane.Request) bool {
	refused := r.Op == wire.OpAwait && c.capability(wire.FollowCapability) == 0
	if refused {
		c.answer(r, nil, errNoAwaiting)
	}
	return refused
}
