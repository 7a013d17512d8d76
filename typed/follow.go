package typed

import (
	"context"
	"iter"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/follow"
)

// Follower is a Caller that supports subscriptions to queries. A node and the result of [Client] both implement it.
type Follower interface {
	Follow(ctx context.Context, service string, call ringcore.Call) iter.Seq2[[]byte, error]
}

// Follow subscribes to the query: it yields the current value, and then each new one. A slow reader skips
// intermediate values.
//
//	for lot, err := range get.Follow(ctx, node, "lot-7", struct{}{}) { … }
//
// Errors and guarantees are those of ringcore.Node.Follow. After an error from the query, such as not_found, the
// subscription continues unless you leave the loop. If the Caller does not implement [Follower], Follow polls.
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

// FollowFrom is like [Query.Follow], for a caller that already has a value of the query, passed as known, and is
// waiting for it to change. That saves the request with which Follow first reads the current value. If the current
// value differs from known, FollowFrom yields it at once. If it is equal, FollowFrom may or may not yield it, so the
// loop must handle both cases.
func (q Query[A, R]) FollowFrom(ctx context.Context, on Caller, key string, args A, known R) iter.Seq2[R, error] {
	if expected, err := or(q.Codec).Marshal(known); err == nil { // else no reply is like it
		ctx = follow.Expecting(ctx, key, expected)
	}
	return q.Follow(ctx, on, key, args)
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
