package typed

import (
	"context"
	"iter"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/follow"
)

// Follower is a Caller that can wait for the next reply of a query. A node is one, and so is a client behind Client.
type Follower interface {
	Follow(ctx context.Context, service string, call ringcore.Call) iter.Seq2[[]byte, error]
}

// Follow yields the present value of the query, and then each new one. A slow reader skips some.
//
//	for lot, err := range get.Follow(ctx, node, "lot-7", struct{}{}) { … }
//
// Its errors and guarantees are those of ringcore.Node.Follow: after an error of the query, such as not_found, it goes
// on unless the loop is left. A Caller that is no Follower is polled.
func (q Query[A, R]) Follow(ctx context.Context, on Caller, key string, args A) iter.Seq2[R, error] {
	call, err := q.Call(key, args)
	return func(yield func(R, error) bool) {
		if err != nil {
			yield(*new(R), err)
			return
		}
		for b, err := range replies(ctx, on, q.Service, call) {
			if !yield(reply[R](q.Codec, q.Name, b, err, wire.Internal)) {
				return
			}
		}
	}
}

func replies(ctx context.Context, on Caller, service string, call ringcore.Call) iter.Seq2[[]byte, error] {
	if f, ok := on.(Follower); ok {
		return f.Follow(ctx, service, call)
	}
	query := func(ctx context.Context, call ringcore.Call) ([]byte, error) { return on.Query(ctx, service, call) }
	return follow.Replies(ctx, follow.Source{Query: query}, call)
}

func (a clientCaller) Follow(ctx context.Context, service string, call ringcore.Call) iter.Seq2[[]byte, error] {
	return a.c.Follow(ctx, service, clientCall(&call))
}
