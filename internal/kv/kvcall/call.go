package kvcall

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Options are the quorums and the timeout of a request; see kv.Options.
type Options struct {
	R, W, PR, PW wire.Quorum
	Flags        wire.CallFlags
	Timeout      time.Duration
}

// Query returns the call that carries an encoded query.
func (o Options) Query(bucket string, key, body []byte) wire.Call {
	return wire.Call{Bucket: bucket, Key: key, Quorum: o.R, Primary: o.PR, Flags: o.Flags, Body: body}
}

// Command returns the call that carries an encoded command.
func (o Options) Command(bucket string, key, body []byte) wire.Call {
	if codec.Blind(body) {
		o.Flags |= wire.CallBlind
	}
	return wire.Call{Bucket: bucket, Key: key, Quorum: o.W, Primary: o.PW, Flags: o.Flags, Body: body}
}

// Encode returns the encoding of c in new memory.
func Encode(c *codec.Command) []byte { return codec.AppendCommand(make([]byte, 0, c.Size()), c) }

// Fallbacks returns the flags that say whether fallbacks count. With neither, the bucket decides.
func Fallbacks(sloppy, strict bool) (f wire.CallFlags) {
	if sloppy {
		f |= wire.CallSloppy
	}
	if strict {
		f |= wire.CallStrict
	}
	return f
}

// Bound gives ctx the timeout or, if that is zero and ctx has no deadline, the standard one.
func Bound(ctx context.Context, timeout, standard time.Duration) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok && timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, cmp.Or(max(timeout, 0), standard))
}

// CheckPut reports a bucket, key or value that cannot be stored.
func CheckPut(bucket string, key, value []byte) error {
	return errors.Join(codec.CheckKey(bucket, key), codec.CheckValue(value))
}
