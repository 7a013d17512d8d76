package kv

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// defaultCoverTimeout applies to a whole bucket if neither the context nor the options set a timeout.
const defaultCoverTimeout = time.Minute

// Options set the quorum and timeout of a request. The zero value means the service's defaults.
type Options struct {
	R, W    wire.Quorum   // replicas that must answer
	PR, PW  wire.Quorum   // how many of them must be primaries
	Sloppy  bool          // count fallbacks towards the quorum
	Strict  bool          // do not count fallbacks, even with one replica
	Timeout time.Duration // 5 s for a key and a minute for a bucket if zero and the context has no deadline

	Expires time.Time     // Put, PutIf: when the value expires; never if zero
	Context codec.Context // causal context of the read that the write is based on

	hash bool // Put, PutIf: the value is an encoded hash
}

// bound gives ctx the call's deadline.
func (o *Options) bound(ctx context.Context, standard time.Duration) (context.Context, context.CancelFunc) {
	return kvcall.Bound(ctx, o.Timeout, standard)
}

func (o *Options) request() kvcall.Options {
	return kvcall.Options{R: o.R, W: o.W, PR: o.PR, PW: o.PW, Flags: kvcall.Fallbacks(o.Sloppy, o.Strict), Timeout: o.Timeout}
}

// ParseTimeout reads a duration such as 500ms or 2s, or a number of milliseconds.
// The empty text is 0.
func ParseTimeout(s string) (time.Duration, error) { return request.ParseTimeout(s) }

// Aliases, so that callers need not import package codec.
type (
	// Cond says when PutIf stores, and how. See [codec.Cond].
	Cond = codec.Cond
	// Context is the causal context of a read. See [codec.Context].
	Context = codec.Context
)

// The conditions of PutIf; they may be joined with |.
const (
	IfAbsent    = codec.IfAbsent    // only if there is no value
	IfExists    = codec.IfExists    // only if there is one
	KeepTTL     = codec.KeepTTL     // the new value expires when the old one would have
	IfUnchanged = codec.IfUnchanged // only if Options.Context has seen all that was written
)
