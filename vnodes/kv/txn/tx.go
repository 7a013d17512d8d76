package txn

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Bounds of the random pause after a conflict.
const (
	minBackoff = time.Millisecond
	maxBackoff = 100 * time.Millisecond
)

var (
	errNotFound  = wire.Errorf(wire.NotFound, "the key has no value")
	errContended = wire.Errorf(wire.Conflict, "others kept changing the keys that the transaction reads, and nothing was written")
)

// Tx is one attempt of a transaction. It buffers writes and remembers the versions that it has read.
// It is not safe for concurrent use, and copies all keys and values. A failed read or an invalid write
// fails the transaction.
type Tx struct {
	c      *Coordinator
	ctx    context.Context
	ring   *ring.Ring // by which its keys are grouped
	parts  []codec.Part
	index  map[partKey]int   // into parts
	values map[string][]byte // read or written, by record key; nil for no value
	writes bool
	err    error
}

type partKey struct {
	bucket    string
	partition ring.Partition
}

// Transact runs fn and commits its writes, again and again until no key that it read has changed.
func (c *Coordinator) Transact(ctx context.Context, fn func(*Tx) error) error {
	for pause := minBackoff; ; pause = min(2*pause, maxBackoff) {
		tx := &Tx{c: c, ctx: ctx, ring: c.Ring(), index: map[partKey]int{}, values: map[string][]byte{}}
		result := fn(tx)
		var err error
		switch {
		case tx.err != nil:
			return tx.err
		case result == nil && tx.writes:
			_, err = c.Run(ctx, tx.parts)
		default: // an error of fn may stem from inconsistent reads too
			err = tx.validate()
		}
		if !hasCode(err, wire.Unmet) {
			return cmp.Or(err, result)
		}
		select {
		case <-time.After(system.Below(pause)):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", errContended, ctx.Err())
		}
	}
}

// Get returns the value of a key, or the error ErrNotFound. It sees the transaction's own writes.
// A hash is returned as JSON.
func (tx *Tx) Get(bucket string, key []byte) ([]byte, error) {
	if tx.fail(codec.CheckKey(bucket, key)) {
		return nil, tx.err
	}
	name := string(codec.RecordKey(bucket, key))
	value, known := tx.values[name]
	if !known {
		key = bytes.Clone(key)
		reply, err := single(tx.ctx, tx.c.Queries, exactQuery(bucket, key, codec.AppendQuery(nil, codec.QueryGet)))
		r, malformed := codec.ParseResult(reply)
		if tx.fail(cmp.Or(err, malformed)) {
			return nil, tx.err
		}
		if e, ok := r.Newest(); ok {
			value = append([]byte{}, e.Display()...)
		}
		p := tx.program(bucket, key)
		p.Watches = append(p.Watches, codec.WatchOf(key, &r))
		tx.values[name] = value
	}
	if value == nil {
		return nil, errNotFound
	}
	return bytes.Clone(value), nil
}

// exactQuery returns a call for the leader, even if the bucket's default is to read any replica.
func exactQuery(bucket string, key, body []byte) wire.Call {
	return wire.Call{Bucket: bucket, Key: key, Quorum: wire.QuorumMajority, Body: body}
}

// Put stores value under key, without an expiry.
func (tx *Tx) Put(bucket string, key, value []byte) {
	value = append([]byte{}, value...)
	tx.write(bucket, key, value, "set", value)
}

// PutTTL stores a value that expires after ttl, by the cluster's clock.
func (tx *Tx) PutTTL(bucket string, key, value []byte, ttl time.Duration) {
	if ttl < time.Millisecond {
		tx.fail(wire.Errorf(wire.BadRequest, "a time to live of %v is too short: it must be at least 1ms", ttl))
	}
	value = append([]byte{}, value...)
	tx.write(bucket, key, value, "set", value, []byte("px"), strconv.AppendInt(nil, ttl.Milliseconds(), 10))
}

// Delete removes a key, if it exists.
func (tx *Tx) Delete(bucket string, key []byte) { tx.write(bucket, key, nil, "del") }

// write adds a command that leaves key with value.
func (tx *Tx) write(bucket string, key, value []byte, command string, args ...[]byte) {
	if tx.fail(cmp.Or(codec.CheckKey(bucket, key), codec.CheckValue(value))) {
		return
	}
	key = bytes.Clone(key)
	p := tx.program(bucket, key)
	p.Steps = append(p.Steps, append(codec.NewStep(command, key), args...))
	tx.values[string(codec.RecordKey(bucket, key))] = value
	tx.writes = true
}

// fail records the first error, and reports whether there is one.
func (tx *Tx) fail(err error) bool {
	tx.err = cmp.Or(tx.err, err)
	return tx.err != nil
}

// program returns the program of key's part. It keeps key.
func (tx *Tx) program(bucket string, key []byte) *codec.Program {
	at := partKey{bucket, tx.ring.Locate(bucket, key)}
	if _, ok := tx.index[at]; !ok {
		tx.index[at] = len(tx.parts)
		tx.parts = append(tx.parts, codec.Part{Bucket: bucket, Key: key, Program: codec.Program{Strict: true}})
	}
	return &tx.parts[tx.index[at]].Program
}

// validate checks, without locks, that no key has changed since it was read. Then all the values
// were current when the last read ended.
func (tx *Tx) validate() (err error) {
	var calls []wire.Call
	for _, p := range tx.parts {
		if check := (codec.Program{Watches: p.Program.Watches}); len(check.Watches) > 0 {
			calls = append(calls, exactQuery(p.Bucket, p.Key, check.Query()))
		}
	}
	if len(calls) > 0 {
		tx.c.Queries(tx.ctx, calls, func(_ int, _ []byte, e error) { err = cmp.Or(err, e) })
	}
	return err
}

// Increment returns the program that adds by to a key. Its first reply is the sum. Unless expires is
// zero, it becomes the expiry of a key that has none.
func Increment(key []byte, by int64, expires time.Time) codec.Program {
	steps := []codec.Step{codec.NewStep("incrby", key, strconv.AppendInt(nil, by, 10))}
	if !expires.IsZero() {
		steps = append(steps, codec.NewStep("pexpireat", key, strconv.AppendUint(nil, codec.Expiry(expires), 10), []byte("nx")))
	}
	return codec.Program{Steps: steps, Strict: true}
}
