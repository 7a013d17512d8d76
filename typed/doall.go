package typed

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/batch"
)

// Keyed is one call of [Command.DoAll].
type Keyed[A any] struct {
	Key  string
	Args A
}

// DoAll runs the command once for each of the calls, far more cheaply than [Command.Do] would: the calls for one partition
// share a request and a commit. DoAll is not a transaction. Each call succeeds or fails by itself, and the calls for one key
// run in the order of the slice. But if a shared request times out, or its partition is unavailable or overloaded, all calls
// in that request get that error. With [Command.Once], all calls have the same idempotency key, so a second call for one key
// counts as a repeat of the first.
//
// When all calls have ended, DoAll passes their outcomes to the function each, in order: the call's index in calls, and what
// Do would have returned. each may be nil. There may be any number of calls. If ctx has no deadline, the calls that have not
// been sent within a minute fail with an error that matches context.DeadlineExceeded.
//
// on should be a node, a [Client] or a Leadership. Through another Caller, and in a leaderless service, each call has a request
// of its own.
func (c Command[A, R]) DoAll(ctx context.Context, on Caller, calls []Keyed[A], each func(i int, reply R, err error)) {
	all := make([]bulkCall, len(calls))
	for i := range calls {
		all[i].Call, all[i].err = c.Call(calls[i].Key, calls[i].Args)
	}
	c.untyped().sendAll(ctx, on, all)
	for i := 0; i < len(all) && each != nil; i++ {
		r, err := reply[R](c.Codec, c.Name, all[i].reply, all[i].err, wire.Maybe)
		each(i, r, err)
	}
}

// The limits of DoAll.
const (
	lanesAtOnce = 256
	batchCalls  = 128
	batchBytes  = 32 << 10
	bulkTime    = time.Minute // no request begins later, unless the caller has set a deadline
)

// bulkCall is a call of DoAll, and its outcome.
type bulkCall struct {
	ringcore.Call
	reply []byte
	err   error
}

// locator is a Caller that knows the ring.
type locator interface {
	Locate(bucket string, key []byte) ringcore.Partition
}

var (
	_ locator = (*ringcore.Node)(nil)
	_ locator = (*ringcore.Leadership)(nil)
	_ locator = clientCaller{}
)

// lane is calls that are sent one request after the other, which keeps their order: those of a partition, or of a key.
type lane struct {
	on      Caller
	service string
	calls   []*bulkCall // those without an outcome
	size    int         // the most calls in the next request
}

// sendAll gives each call an outcome, unless it has an error already.
func (c *untypedCommand) sendAll(ctx context.Context, on Caller, all []bulkCall) {
	var stopAt time.Time
	if _, bounded := ctx.Deadline(); !bounded {
		stopAt = time.Now().Add(bulkTime)
	}
	lanes := c.lanes(on, all)
	waiting := make(chan *lane, len(lanes))
	for _, l := range lanes {
		waiting <- l
	}
	close(waiting)
	var senders sync.WaitGroup
	for range min(len(lanes), lanesAtOnce) {
		senders.Go(func() {
			for l := range waiting {
				l.run(ctx, stopAt)
			}
		})
	}
	senders.Wait()
}

func (c *untypedCommand) lanes(on Caller, all []bulkCall) (lanes []*lane) {
	type laneID struct {
		partition ringcore.Partition
		key       string
	}
	ring, batches := on.(locator)
	batches = batches && !c.Blind
	byID := make(map[laneID]*lane)
	byKey := make(map[string]*lane) // a resize must not part the calls of a key
	for i := range all {
		call := &all[i]
		if call.err != nil {
			continue
		}
		l := byKey[string(call.Key)]
		if l == nil {
			id, size := laneID{key: string(call.Key)}, 1
			if batches {
				id, size = laneID{partition: ring.Locate(call.Bucket, call.Key)}, batchCalls
			}
			if byID[id] == nil {
				byID[id] = &lane{on: on, service: c.Service, size: size}
				lanes = append(lanes, byID[id])
			}
			l = byID[id]
			byKey[string(call.Key)] = l
		}
		l.calls = append(l.calls, call)
	}
	return lanes
}

func (l *lane) run(ctx context.Context, stopAt time.Time) {
	for len(l.calls) > 0 {
		why := ctx.Err()
		if why == nil && !stopAt.IsZero() && time.Now().After(stopAt) {
			why = context.DeadlineExceeded
		}
		if why != nil {
			l.fail(len(l.calls), fmt.Errorf("%w: %w", ringcore.Errorf(wire.Deadline, "the caller stopped waiting before the call was sent"), why))
			return
		}
		if n := l.fitting(); n > 1 {
			l.sendBatch(ctx, n)
		} else {
			l.sendFirst(ctx)
		}
	}
}

// fitting returns how many of the first calls fit into a batch.
func (l *lane) fitting() int {
	calls := l.calls[:min(len(l.calls), l.size)]
	bytes := 0
	for n, call := range calls {
		bytes += len(call.Key) + len(call.Body)
		if bytes > batchBytes {
			return n
		}
	}
	return len(calls)
}

func (l *lane) sendFirst(ctx context.Context) {
	call := l.calls[0]
	call.reply, call.err = l.on.Command(ctx, l.service, call.Call)
	l.calls = l.calls[1:]
}

// sendBatch sends the first n calls as one command.
func (l *lane) sendBatch(ctx context.Context, n int) {
	request := l.calls[0].Call
	request.Body = nil
	for _, call := range l.calls[:n] {
		request.Body = batch.Append(request.Body, call.Key, call.Body)
	}
	replies, err := l.on.Command(ctx, l.service, request)
	switch {
	case refusesBatch(err):
		l.size = 1
	case err != nil:
		l.fail(n, err)
	default:
		l.takeReplies(ctx, replies, n)
	}
}

// refusesBatch reports whether err is final, and so says that nothing was written. The calls may then do better one by one:
// the host may take no batches, or have given this one up because of a single call.
func refusesBatch(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && !e.Code.Transient()
}

// takeReplies hands out the outcomes of a batch of n calls. Those that have none stay in the lane.
func (l *lane) takeReplies(ctx context.Context, replies []byte, n int) {
	answered := 0
	for answered == 0 || len(replies) > 0 && answered < n {
		var outcome wire.BatchedReply
		var ok bool
		replies, ok = outcome.Cut(replies)
		switch {
		case !ok:
			l.fail(n-answered, ringcore.Errorf(wire.Maybe, "the reply to a batch of calls is malformed"))
			return
		case outcome.Code.Transient(): // it is the last, has written nothing, and is retried as Do would
			l.sendFirst(ctx)
		case outcome.Code != wire.OK:
			l.fail(1, &wire.Error{Code: outcome.Code, Message: string(outcome.Body)})
		default:
			l.calls[0].reply = outcome.Body
			l.calls = l.calls[1:]
		}
		answered++
	}
	l.size = min(2*answered, batchCalls) // what the vnode leaves over is sent twice
}

// fail ends the first n calls.
func (l *lane) fail(n int, err error) {
	for _, call := range l.calls[:n] {
		call.err = err
	}
	l.calls = l.calls[n:]
}
