package ringcore

import (
	"context"
	"iter"
)

// Follow yields the reply of a query, and then each reply that differs from the one before. A slow reader skips
// some. With an exact service or a single replica it never goes back, through failovers, moves and restarts, and
// waits at the leader until a record changes that the query has read. Other services are polled.
//
// An error of the query, such as [ErrNotFound], is yielded like a reply, and the sequence goes on. So is the error of
// a cluster that cannot answer at first, or later for a minute. The last error is that of ctx, [ErrClosed] once
// the node is closed, or one that says that the request is malformed, unknown or not allowed.
func (n *Node) Follow(ctx context.Context, service string, call Call) iter.Seq2[[]byte, error] {
	return n.inner().Follow(ctx, service, call)
}
