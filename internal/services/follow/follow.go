package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	// The pause before a query doubles while queries bring nothing new.
	firstPause = 20 * time.Millisecond
	maxPause   = 500 * time.Millisecond

	defaultTimeout = 5 * time.Second
	maxTimeout     = 45 * time.Second // that slow queries can earn
	maxOutage      = time.Minute      // after which the reader is told
)

// Await sends a wire.OpAwait without blocking. It calls done once, from any goroutine, and at the latest soon after ctx ends. done must
// not block, nor change the reply.
type Await func(ctx context.Context, call wire.Call, done func(reply []byte, err error))

// Source is a subscriber's access to one service.
type Source struct {
	Query   func(ctx context.Context, call wire.Call) ([]byte, error)
	Await   Await         // nil to poll
	Timeout time.Duration // of a query; 5 s if zero
	// FixedTimeout says that a user has chosen Timeout. Otherwise it grows after a slow query.
	FixedTimeout bool
	// ReadOnly promises that the reader changes no reply. It then shares them with other subscribers.
	ReadOnly bool

	Closed    <-chan struct{} // closed when the source has stopped for good; may be nil
	ErrClosed error           // ends the sequence then
}

// expectation is the key of a context's value: the digest of the reply that the subscriber of a key expects.
type expectation struct{ key string }

// Expecting returns a context in which Replies for key begins by waiting for a reply other than this one. It is a hint,
// which reaches Replies through any wrapper of a node or a client.
func Expecting(ctx context.Context, key string, reply []byte) context.Context {
	return context.WithValue(ctx, expectation{key}, digest(reply, nil))
}

// Replies implements ringcore.Node.Follow, which documents it.
func Replies(ctx context.Context, s Source, call wire.Call) iter.Seq2[[]byte, error] {
	call.Key = bytes.Clone(call.Key)
	call.Body = bytes.Clone(call.Body)
	call.Flags = call.Flags&^wire.CallSloppy | wire.CallStrict // a fallback may have an older value
	return func(yield func([]byte, error) bool) {
		sub := subscriber{Source: s, call: call}
		sub.seen, _ = ctx.Value(expectation{string(call.Key)}).(uint64)
		if call.Quorum <= 1 { // a single replica may have an older value, and the bucket's default may be one
			sub.call.Quorum = wire.QuorumMajority
			sub.raised = true
		}
		for {
			reply, err := sub.next(ctx)
			if end := sub.ended(ctx); end != nil {
				yield(nil, end)
				return
			}
			isNews := sub.note(reply, err)
			if isNews && !yield(reply, err) {
				return
			}
			if final(err) {
				return
			}
		}
	}
}

// state is what a subscriber's last request has shown.
type state uint8

const (
	starting state = iota // there has been none
	current               // the reader has the latest result, so the subscriber can wait for the next
	outage                // the cluster could not run the query
)

// subscriber is the state of one sequence.
type subscriber struct {
	Source
	call   wire.Call
	raised bool // call has a higher quorum than was asked for, which the service has yet to accept

	seen    uint64 // the digest of what the reader got last, or expects at first; 0 for an outage
	state   state
	pauses  int           // since the last news
	failing time.Time     // when the outage began, or was last reported; zero without one
	earned  time.Duration // the next query's timeout, if that is over the usual one
}

// next returns the query's next result, which may be the same as before.
func (sub *subscriber) next(ctx context.Context) ([]byte, error) {
	if sub.state != outage && sub.seen != 0 && sub.Await != nil {
		began := time.Now()
		reply, err := sub.await(ctx)
		if !Transient(err) && !final(err) && digest(reply, err) != sub.seen {
			return reply, err
		}
		if time.Since(began) > maxPause {
			sub.pauses = 0
		}
	}
	if sub.state != starting {
		system.Sleep(ctx, system.Jitter(system.Backoff{First: firstPause, Limit: maxPause}.Delay(sub.pauses)))
		sub.pauses++
	}
	began := time.Now()
	reply, err := sub.query(ctx)
	if !sub.FixedTimeout {
		sub.earned = earnedTimeout(time.Since(began), err)
	}
	return reply, err
}

// earnedTimeout follows the time of the last query, since a long reply may need more than the usual timeout on a narrow
// link. It also allows for an abandoned reply that is still on the link.
func earnedTimeout(took time.Duration, err error) time.Duration {
	timedOut := codeOf(err) == wire.Deadline || errors.Is(err, context.DeadlineExceeded)
	if err != nil && !timedOut {
		return 0
	}
	return min(3*took, maxTimeout)
}

func (sub *subscriber) await(ctx context.Context) (reply []byte, err error) {
	call := sub.call
	done := make(chan struct{})
	call.ID = sub.seen
	sub.Await(ctx, call, func(b []byte, e error) {
		reply, err = b, e
		close(done)
	})
	<-done
	if sub.ReadOnly {
		return reply, err
	}
	return bytes.Clone(reply), err // subscribers on the leader's node share it
}

func (sub *subscriber) query(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, max(cmp.Or(sub.Timeout, defaultTimeout), sub.earned))
	defer cancel()
	reply, err := sub.Query(ctx, sub.call)
	if sub.raised && codeOf(err) == wire.BadRequest { // a leaderless service that cannot combine replies reads one replica
		sub.call.Quorum = 1
		sub.raised = false
		return sub.Query(ctx, sub.call)
	}
	sub.raised = sub.raised && Transient(err)
	return reply, err
}

// note takes a result in, and reports whether the reader gets it.
func (sub *subscriber) note(reply []byte, err error) (isNews bool) {
	if Transient(err) {
		return sub.noteOutage()
	}
	before := sub.seen
	sub.seen = digest(reply, err)
	sub.state = current
	sub.failing = time.Time{}
	if sub.seen != before {
		sub.pauses = 0
	}
	return sub.seen != before
}

// noteOutage is note for a query that could not run. The reader hears of that at the start, and then every maxOutage.
func (sub *subscriber) noteOutage() (isNews bool) {
	was := sub.state
	sub.state = outage
	if sub.failing.IsZero() {
		sub.failing = time.Now()
	}
	if was != starting && time.Since(sub.failing) < maxOutage {
		return false
	}
	sub.seen = 0
	sub.failing = time.Now()
	return true
}

// ended returns why the sequence is over; nil if it is not.
func (sub *subscriber) ended(ctx context.Context) error {
	select {
	case <-sub.Closed:
		return cmp.Or(ctx.Err(), sub.ErrClosed)
	default:
		return ctx.Err()
	}
}

// Transient reports whether err says that the cluster could not run a query now.
func Transient(err error) bool { return codeOf(err).Transient() }

// final reports whether err says that the query will never run.
func final(err error) bool {
	switch codeOf(err) {
	case wire.BadRequest, wire.TooLarge, wire.NotSupported, wire.WrongCluster, wire.Unauthenticated, wire.Forbidden:
		return true
	}
	return false
}

// codeOf takes an error without a code for a failure of the network.
func codeOf(err error) wire.Code {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	if err != nil {
		return wire.Unavailable
	}
	return wire.OK
}

func digest(reply []byte, err error) uint64 {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return wire.ReplyDigest(e.Code, []byte(e.Message))
	}
	return wire.ReplyDigest(wire.OK, reply)
}
