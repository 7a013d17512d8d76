package client

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Result is the outcome of GetMany for one key: an Object or an error.
type Result struct {
	Object
	Err error // ErrNotFound if the key has no value
}

// set stores the outcome of a read in o.
func (o *Result) set(r *codec.Result, err error) {
	o.Err = err
	if err == nil {
		o.Object, o.Err = object(kvcall.ObjectOf(r))
	}
}

// Write is one write of a PutMany.
type Write struct {
	Key     []byte
	Value   []byte
	Delete  bool    // delete the key instead of storing Value; without a Context, that removes all its values
	Context Context // as in WriteOptions, for this key
}

// BatchError reports that some keys of a batch failed. errors.Is and errors.As look at the errors of all
// keys.
type BatchError struct {
	Errs   []error // one per key, in order; nil on success
	Failed int     // how many are not nil
}

// Error describes the first failure and its index.
func (e *BatchError) Error() string {
	for i, err := range e.Errs {
		if err != nil {
			return fmt.Sprintf("%d of %d keys failed, the first of them is number %d: %v", e.Failed, len(e.Errs), i, err)
		}
	}
	return "no key failed"
}

// Unwrap is Errs, for errors.Is and errors.As.
func (e *BatchError) Unwrap() []error { return e.Errs }

// failures gathers what has failed of a batch of n keys.
type failures struct {
	n   int
	err *BatchError
}

func (f *failures) add(i int, err error) {
	if err == nil {
		return
	}
	if f.err == nil {
		f.err = &BatchError{Errs: make([]error, f.n)}
	}
	f.err.Errs[i] = err
	f.err.Failed++
}

// asError is nil if nothing has failed.
func (f *failures) asError() error {
	if f.err == nil {
		return nil
	}
	return f.err
}

// GetMany reads many keys, at a lower cost than separate Gets. Results are in the order of keys. If any
// read fails, other than with ErrNotFound, the error is a *BatchError and the other results are still
// valid.
//
// The batch is not a snapshot. o.Timeout applies to each key from when it is sent. The whole call runs
// until ctx ends, or for a minute if ctx has no deadline. At most 256 keys are in flight, so a batch may
// be of any length.
func (c *Client) GetMany(ctx context.Context, bucket string, keys [][]byte, o ReadOptions) ([]Result, error) {
	results := make([]Result, len(keys))
	failed := failures{n: len(keys)}
	at := func(i int) ([]byte, *ReadOptions) { return keys[i], &o }
	c.readMany(ctx, bucket, len(keys), o.Timeout, at, func(i int, r *codec.Result, err error) {
		results[i].set(r, err)
		failed.add(i, err)
	})
	return results, failed.asError()
}

// PutMany performs many writes, at a lower cost than separate Puts. If any fails, the error is a
// *BatchError whose Errs are in the order of the writes.
//
// The batch is not a transaction: some writes may succeed while others fail, and of two writes to one key either may
// win. Timeouts are as in GetMany. o must not set IfAbsent, IfUnchanged or Context; set a Context in each Write
// instead.
func (c *Client) PutMany(ctx context.Context, bucket string, writes []Write, o WriteOptions) error {
	failed := failures{n: len(writes)}
	c.writeMany(ctx, bucket, writes, &o, func(i int, _ uint64, err error) { failed.add(i, err) })
	return failed.asError()
}

// readMany reads n keys. at returns the i-th key and its options; each is called once per key.
func (c *Client) readMany(ctx context.Context, bucket string, n int, timeout time.Duration, at func(i int) ([]byte, *ReadOptions), each func(i int, r *codec.Result, err error)) {
	body := codec.AppendQuery(nil, codec.QueryGet)
	ask := func(it *item) error {
		key, o := at(it.i)
		it.request = readRequest(bucket, key, body, o)
		return codec.CheckKey(bucket, key)
	}
	c.batch(ctx, n, timeout, ask, func(it *item, reply []byte, err error) {
		if err != nil {
			each(it.i, nil, err)
			return
		}
		r, err := codec.ParseResult(reply)
		each(it.i, &r, err)
	})
}

var errBatchOptions = wire.Errorf(wire.BadRequest, "a batch has no conditions, and each of its writes a context of its own: set Write.Context, or use Put")

// writeMany performs writes. each is called once per write, with its write id.
func (c *Client) writeMany(ctx context.Context, bucket string, list []Write, o *WriteOptions, each func(i int, id uint64, err error)) {
	expires := codec.Expiry(o.Expires)
	ask := func(it *item) error {
		w := &list[it.i]
		if o.cond() != 0 || !o.Context.IsZero() {
			return errBatchOptions
		}
		if err := kvcall.CheckPut(bucket, w.Key, w.Value); err != nil {
			return err
		}
		cmd := codec.Command{Op: codec.OpPut, Context: w.Context.seen, Expires: expires, Value: w.Value}
		if w.Delete {
			cmd = codec.Command{Op: codec.OpDelete, Context: w.Context.seen}
		}
		it.body = codec.AppendCommand(it.body[:0], &cmd)
		it.request = writeRequest(bucket, w.Key, it.body, o)
		return nil
	}
	c.batch(ctx, len(list), o.Timeout, ask, func(it *item, _ []byte, err error) { each(it.i, it.request.call.ID, err) })
}

// readRequest is a query of the key/value service; it has no deadline yet.
func readRequest(bucket string, key, body []byte, o *ReadOptions) request {
	quorums := kvcall.Options{R: o.R, PR: o.PR, Flags: kvcall.Fallbacks(o.Sloppy, o.Strict)}
	return request{op: wire.OpQuery, service: kvService, safe: true, call: quorums.Query(bucket, key, body)}
}

// writeRequest is a command of the key/value service; it has no deadline yet.
func writeRequest(bucket string, key, body []byte, o *WriteOptions) request {
	quorums := kvcall.Options{W: o.W, PW: o.PW, Flags: kvcall.Fallbacks(o.Sloppy, o.Strict)}
	r := request{op: wire.OpCommand, service: kvService, safe: codec.Blind(body), call: quorums.Command(bucket, key, body)}
	if r.safe {
		r.call.ID = writeID()
	}
	return r
}
