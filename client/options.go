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
	PR      Quorum        // how many of them must be primaries (the key's own replicas)
	Sloppy  bool          // also count fallbacks, the stand-ins for replicas that are down
	Strict  bool          // do not count fallbacks, even if the bucket is set to sloppy
	Timeout time.Duration // Config.Timeout if zero; the context's deadline also applies
}

// WriteOptions set the quorum, timeout and conditions of a write.
type WriteOptions struct {
	W       Quorum        // replicas that must have stored it durably
	PW      Quorum        // how many of them must be primaries (the key's own replicas)
	Sloppy  bool          // also count fallbacks, the stand-ins for replicas that are down
	Strict  bool          // do not count fallbacks, even if the bucket is set to sloppy
	Timeout time.Duration // Config.Timeout if zero; the context's deadline also applies

	// Context is the Object.Context of the read that this write is based on. In a bucket with siblings, which keeps all
	// concurrent values of a key, the write replaces only the values that this read returned. Values that were written
	// since then remain beside the new value. In such a bucket, a Put without a Context adds its value to the existing
	// ones, and a Delete without a Context removes all values. In other buckets the newest write wins, and only
	// IfUnchanged needs a Context.
	Context Context
	Expires time.Time // Put, Increment: when the value expires; never if zero

	// IfAbsent makes Put fail with ErrUnmet if the key has a value. IfUnchanged makes Put and Delete fail with ErrUnmet if
	// the key was written since the read that returned Context. In a quorum (leaderless) bucket with several replicas, two
	// concurrent conditional writes may both succeed, so use an exact (strongly consistent) bucket for them.
	IfAbsent    bool
	IfUnchanged bool
}

// Context is the causal context of a read: a token that identifies the values which that read returned. Pass it to the
// next write of the key, in WriteOptions.Context. It is comparable, and has nothing to do with context.Context.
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
