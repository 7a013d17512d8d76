package kv

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
)

// ErrUnmet reports that the condition of a write failed, where an error is wanted instead of an Outcome.
var ErrUnmet error = &wire.Error{Code: wire.Unmet, Message: "the key is not as the condition says: read it, and decide anew"}

// Outcome is the result of a conditional write.
type Outcome struct {
	Applied bool
	Old     *Object // the previous object; nil if there was none
}

// PutIf replaces all values of key if cond holds, and returns the previous object. In a quorum
// bucket with several replicas, two concurrent conditional writes may both succeed.
func (k *KV) PutIf(ctx context.Context, bucket string, key, value []byte, cond codec.Cond, o Options) (Outcome, error) {
	if err := kvcall.CheckPut(bucket, key, value); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := o.bound(ctx, caller.DefaultTimeout)
	defer cancel()
	c := codec.Command{Op: codec.OpPutIf, Cond: cond, Context: o.Context, Expires: codec.Expiry(o.Expires), Value: value, Hash: o.hash}
	return outcome(k.call.Key(ctx, bucket, key, o.request()).PutIf(&c, codec.QueryGet))
}

// Expire sets the expiry of key's newest value and drops its siblings. A zero at removes the expiry.
// Applied is false if there is no value, or no expiry to remove. It is as exact as PutIf.
func (k *KV) Expire(ctx context.Context, bucket string, key []byte, at time.Time, o Options) (Outcome, error) {
	if err := codec.CheckKey(bucket, key); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := o.bound(ctx, caller.DefaultTimeout)
	defer cancel()
	return outcome(k.call.Key(ctx, bucket, key, o.request()).Expire(codec.Expiry(at)))
}

func outcome(r codec.Outcome, err error) (Outcome, error) {
	if err != nil {
		return Outcome{}, err
	}
	out := Outcome{Applied: r.Applied}
	if old, err := object(kvcall.ObjectOf(&r.Old)); err == nil {
		out.Old = &old
	}
	return out, nil
}
