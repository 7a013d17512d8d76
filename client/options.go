package client

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Quorum says how many replicas must answer: a number, One, Majority or All. The
// zero value is the service's default. See [wire.Quorum].
type Quorum = wire.Quorum

// The symbolic quorums.
const (
	One      Quorum = 1
	Majority        = wire.QuorumMajority
	All             = wire.QuorumAll
)

// ReadOptions set the quorum and timeout of a read.
type ReadOptions struct {
	R       Quorum        // replicas that must answer
	PR      Quorum        // how many of them must be primaries
	Sloppy  bool          // count fallbacks towards the quorum
	Strict  bool          // do not count fallbacks, even if the bucket does
	Timeout time.Duration // Config.Timeout if zero; the context's deadline also applies
}

// WriteOptions set the quorum, timeout and conditions of a write.
type WriteOptions struct {
	W       Quorum        // replicas that must have stored it durably
	PW      Quorum        // how many of them must be primaries
	Sloppy  bool          // count fallbacks towards the quorum
	Strict  bool          // do not count fallbacks, even if the bucket does
	Timeout time.Duration // Config.Timeout if zero; the context's deadline also applies

	// Context is the causal context of the read that this write is based on. In a bucket with siblings, the
	// write replaces the values of that read and becomes a sibling of later ones; a Delete without a context
	// removes all current values. In other buckets the newest write wins.
	Context Context
	Expires time.Time // Put, Increment: when the value expires; never if zero

	// IfAbsent makes Put fail with ErrUnmet if the key has a value. IfUnchanged makes Put and Delete
	// fail if it was written since the read that returned Context. In a quorum bucket with several
	// replicas, two concurrent conditional writes may both succeed.
	IfAbsent    bool
	IfUnchanged bool
}

// Context is the causal context of a read, to be passed to the next write. It is comparable.
type Context struct{ seen codec.Context }

// String is c as text, as in HTTP's X-Ringcore-Context; empty for the zero Context.
func (c Context) String() string { return c.seen.String() }

// IsZero reports whether c is the zero Context.
func (c Context) IsZero() bool { return c.seen.IsZero() }

// ParseContext parses the result of [Context.String].
func ParseContext(s string) (Context, error) {
	c, err := codec.ParseContext(s)
	return Context{c}, err
}

func (o *WriteOptions) cond() codec.Cond {
	var c codec.Cond
	if o.IfAbsent {
		c |= codec.IfAbsent
	}
	if o.IfUnchanged {
		c |= codec.IfUnchanged
	}
	return c
}

// put returns the command that stores value, under o's conditions.
func (o *WriteOptions) put(value []byte) codec.Command {
	c := codec.Command{Op: codec.OpPut, Cond: o.cond(), Context: o.Context.seen, Expires: codec.Expiry(o.Expires), Value: value}
	if c.Cond != 0 {
		c.Op = codec.OpPutIf
	}
	return c
}

// bound gives ctx the deadline of a call of several requests.
func (c *Client) bound(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithDeadline(ctx, c.deadline(ctx, time.Now(), timeout))
}

// deadline is when a call that begins now must be over.
func (c *Client) deadline(ctx context.Context, now time.Time, timeout time.Duration) time.Time {
	if timeout <= 0 {
		timeout = c.timeout()
	}
	d := now.Add(timeout)
	if limit, ok := ctx.Deadline(); ok && limit.Before(d) {
		return limit
	}
	return d
}

// writeID draws the id of a blind write: random, and not zero.
func writeID() uint64 { return max(rand.Uint64(), 1) }
