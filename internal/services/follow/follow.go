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
	maxOutage      = time.Minute // after which the reader is told
)

// Await sends a wire.OpAwait without blocking. It calls done once, from any goroutine, and at the latest soon after ctx ends. done must
// not block, nor change the reply.
type Await func(ctx context.Context, call wire.Call, done func(reply []byte, err error))

// Source is a follower's access to one service.
type Source struct {
	Query   func(ctx context.Context, call wire.Call) ([]byte, error)
	Await   Await         // nil to poll
	Timeout time.Duration // of a query; 5 s if zero
	// ReadOnly promises that the reader changes no reply. It then shares them with other followers.
	ReadOnly bool

	Closed    <-chan struct{} // closed when the source has stopped for good; may be nil
	ErrClosed error           // ends the sequence then
}

// Replies implements ringcore.Node.Follow, which documents it.
func Replies(ctx context.Context, s Source, call wire.Call) iter.Seq2[[]byte, error] {
	call.Key, call.Body = bytes.Clone(call.Key), bytes.Clone(call.Body)
	call.Flags = call.Flags&^wire.CallSloppy | wire.CallStrict // a fallback may have an older value
	return func(yield func([]byte, error) bool) {
		f := follower{Source: s, call: call}
		if call.Quorum <= 1 { // so may a single replica, also by the bucket's default
			f.call.Quorum, f.raised = wire.QuorumMajority, true
		}
		for {
			reply, err := f.next(ctx)
			if end := f.ended(ctx); end != nil {
				yield(nil, end)
				return
			}
			if f.isNews(reply, err) && !yield(reply, err) || final(err) {
				return
			}
		}
	}
}

// follower is the state of one sequence.
type follower struct {
	Source
	call   wire.Call
	raised bool // call has a higher quorum than was asked for, which the service has yet to accept

	seen    uint64    // the digest of what the reader got last; 0 for an outage
	begun   bool      // the reader has got something
	mayWait bool      // the last request has shown that seen is current
	pauses  int       // since the last news
	failing time.Time // when the outage began, or was last reported; zero without one
}

// next returns the query's next result, which may be the same as before.
func (f *follower) next(ctx context.Context) ([]byte, error) {
	if f.mayWait && f.Await != nil {
		began := time.Now()
		reply, err := f.await(ctx)
		if !Transient(err) && !final(err) && digest(reply, err) != f.seen {
			return reply, err
		}
		if time.Since(began) > maxPause {
			f.pauses = 0
		}
	}
	if f.begun {
		system.Sleep(ctx, system.Jitter(system.Backoff{First: firstPause, Limit: maxPause}.Delay(f.pauses)))
		f.pauses++
	}
	return f.query(ctx)
}

func (f *follower) await(ctx context.Context) (reply []byte, err error) {
	call, done := f.call, make(chan struct{})
	call.ID = f.seen
	f.Await(ctx, call, func(b []byte, e error) {
		reply, err = b, e
		close(done)
	})
	<-done
	if f.ReadOnly {
		return reply, err
	}
	return bytes.Clone(reply), err // followers on the leader's node share it
}

func (f *follower) query(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(f.Timeout, defaultTimeout))
	defer cancel()
	reply, err := f.Query(ctx, f.call)
	if f.raised && codeOf(err) == wire.BadRequest { // a leaderless service that cannot combine replies reads one replica
		f.call.Quorum, f.raised = 1, false
		return f.Query(ctx, f.call)
	}
	f.raised = f.raised && Transient(err)
	return reply, err
}

// isNews notes a result, and reports whether the reader gets it.
func (f *follower) isNews(reply []byte, err error) bool {
	if f.mayWait = !Transient(err); f.mayWait {
		before := f.seen
		if f.seen, f.begun, f.failing = digest(reply, err), true, (time.Time{}); f.seen != before {
			f.pauses = 0
		}
		return f.seen != before
	}
	if f.failing.IsZero() {
		f.failing = time.Now()
	}
	if f.begun && time.Since(f.failing) < maxOutage {
		return false
	}
	f.seen, f.begun, f.failing = 0, true, time.Now()
	return true
}

// ended returns why the sequence is over; nil if it is not.
func (f *follower) ended(ctx context.Context) error {
	select {
	case <-f.Closed:
		return cmp.Or(ctx.Err(), f.ErrClosed)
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
