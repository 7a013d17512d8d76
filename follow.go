package ringcore

import (
	"context"
	"iter"
)

// Follow subscribes to a query. It yields the current reply, and then each reply that differs from the previous one. A slow
// reader skips intermediate replies.
//
// If the service is exact (strongly consistent) or has a single replica, the partition's leader reruns the query when a
// record that it has read changes. An older reply then never follows a newer one, even across failovers, moves and
// restarts. For any other service, Follow polls, and may yield an older reply after a newer one.
//
// Most errors do not end the sequence. If the query returns an error, such as [ErrNotFound], Follow yields it and
// continues. It also yields an error and continues if the cluster cannot answer the first read, or has not answered later
// reads for a minute. The sequence ends with the error of ctx, with [ErrClosed] when the node shuts down, or with an error
// saying that the request is malformed, unknown or not allowed.
func (n *Node) Follow(ctx context.Context, service string, call Call) iter.Seq2[[]byte, error] {
	return n.inner().Follow(ctx, service, call)
}
