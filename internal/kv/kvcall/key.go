package kvcall

import (
	"cmp"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Key is the way to one key, for the time of one operation.
type Key struct {
	Exact   bool // the key is in an exact bucket
	Single  bool // it has only one replica
	Query   func(codec.QueryOp) ([]byte, error)
	Command func(*codec.Command) ([]byte, error)
}

// ordered reports whether one vnode runs all commands on the key: the leader, or the only replica.
func (k *Key) ordered() bool { return k.Exact || k.Single }

// Delete removes the values that seen covers, or all if that is zero, and returns the old object or ErrNotFound. If the
// caller knows that all values go, and one vnode can take them, it is atomic. Otherwise it is a read and a blind write.
func (k *Key) Delete(seen codec.Context, all bool) (Object, error) {
	if all && k.ordered() {
		reply, err := k.Command(&codec.Command{Op: codec.OpTake})
		if k.Exact || !blindOnly(err) {
			return ParseObject(reply, err)
		}
	}
	old, err := ParseObject(k.Query(codec.QueryGet))
	if err != nil {
		return Object{}, err
	}
	_, err = k.Command(&codec.Command{Op: codec.OpDelete, Context: cmp.Or(seen, old.Context)})
	return old, err
}

// blindOnly reports that a reading command did not run because only a blind one may: the only replica is away, or there
// are several by now.
func blindOnly(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && (e.Code == wire.Unavailable || e.Code == wire.NotReadable || e.Code == wire.Refused)
}

// PutIf runs c, an OpPutIf. If no single vnode can judge its condition, that is judged here, by a quorum read of the
// kind read; see [codec.PutIf].
func (k *Key) PutIf(c *codec.Command, read codec.QueryOp) (out codec.Outcome, err error) {
	if k.ordered() && c.Cond&codec.KeepValue == 0 {
		return k.judged(c)
	}
	seen, err := k.Query(read)
	if err == nil {
		out.Old, out.Applied, err = codec.PutIf(*c, seen, k.Command)
	}
	return out, err
}

// Expire sets the expiry of the newest value, or removes it if at is 0. It is as exact as PutIf.
func (k *Key) Expire(at uint64) (codec.Outcome, error) {
	if k.ordered() {
		return k.judged(&codec.Command{Op: codec.OpExpire, Expires: at})
	}
	return k.PutIf(&codec.Command{Op: codec.OpPutIf, Cond: codec.KeepValue, Expires: at}, codec.QueryGet)
}

// judged runs a command whose condition the vnode judges.
func (k *Key) judged(c *codec.Command) (codec.Outcome, error) {
	reply, err := k.Command(c)
	if err != nil {
		return codec.Outcome{}, err
	}
	return codec.ParseOutcome(reply)
}
