package typed

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/idempotency"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// ErrKeyReused means that the call's idempotency key was already used by an earlier call, with a different command or
// different arguments. The earlier call has run, and this call has not. Test for it with errors.Is. The error also
// matches ringcore.ErrBadRequest.
var ErrKeyReused = wire.ErrKeyReused

// Once returns a copy of the command with an idempotency key, such as an order number or a UUID, of 1 to 255 bytes:
//
//	receipt, err := pay.Once(order).Do(ctx, node, "ann", Pay{Cents: 500})
//
// The command's reply is stored with its writes, and kept for KeepReply. A second call with the same key and
// idempotency key returns that reply without running the handler. So you can safely repeat a call after any error,
// including ErrMaybe.
//
// A repeated call is also recognized if it comes from a newer release that has added fields to the arguments, as long
// as the added fields have their zero values.
//
// Reusing the idempotency key with another command or other arguments fails with [ErrKeyReused]. If the handler
// returns an error, nothing is stored, and a repeat runs it again. The service must be exact (strongly consistent).
func (c Command[A, R]) Once(idempotencyKey string) Command[A, R] {
	c.once = idempotencyKey
	c.hasOnce = true
	return c
}

// withOnce adds the idempotency key, if c has one, to the result of encode.
func (c *untypedCommand) withOnce(body []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	if c.hasOnce && c.once == "" {
		return nil, ringcore.Errorf(ringcore.CodeBadRequest,
			"the idempotency key is empty, and would not keep %s from running twice: pass one to Once, such as a UUID", c.Name)
	}
	return header.WithOnce(c.once, body)
}

// A key has two maps by idempotency key, whose entries expire together:
//
//	replies:  hash of the name and the arguments in the method's codec | rest: the reply
//	requests: hash of the name and the arguments as they were sent | their fingerprint, if they have one
//
// Release 773a523 knows only the first, and returns all that follows the hash. Release 7569c43 needs the second to
// recognize a repeat whose arguments have other fields. So the two cannot be one entry while a node may go back to it.
// Arguments that are a single number or string need no second entry.
const (
	repliesMap  = "\x00replies"
	requestsMap = "\x00requests"
	hashSize    = len(idempotency.Hash{})
)

// searchBytes bounds the text that is hashed in search of the encoding that an earlier release gave to some arguments.
const searchBytes = 2 << 20

// runOnce runs the command, unless its reply is stored under its idempotency key.
func (r *request) runOnce(tx *ringcore.Tx) ([]byte, error) {
	place := placeOf(tx, r.header.Once)
	stored, ok := tx.Map(place.replies).Get(place.entry)
	if ok {
		return r.repeat(tx, place, stored)
	}
	if err := tx.Err(); err != nil {
		return nil, err
	}
	args, marks, err := r.prepare()
	if err != nil {
		return nil, err
	}
	sum := r.hash(args)
	reply, err := r.run(tx, args)
	if err != nil {
		return nil, err
	}
	until := tx.Now().Add(cmp.Or(r.keepReply, 24*time.Hour))
	tx.Map(place.replies).PutUntil(place.entry, slices.Concat(sum[:], reply), until)
	if !document.Scalar(r.takes.of) {
		tx.Map(place.requests).PutUntil(place.entry, marks, until)
	}
	return reply, tx.Err()
}

// prepare returns the arguments in the method's codec, and the request's entry in requestsMap.
func (r *request) prepare() (args, marks []byte, err error) {
	var value reflect.Value
	if r.byHTTP() {
		value, args, err = r.transcode()
	} else {
		args = r.args
		value, err = r.takes.decode(r.takes.codec, args)
	}
	if err != nil {
		return nil, nil, err
	}
	sent := r.hash(r.args)
	marks = append(make([]byte, 0, 2*hashSize), sent[:]...)
	if fingerprint, ok := idempotency.Fingerprint(r.name, value); ok {
		marks = append(marks, fingerprint[:]...)
	}
	return args, marks, nil
}

func (f *Method) hash(args []byte) idempotency.Hash {
	return idempotency.Sum(wire.AppendString(make([]byte, 0, 64), f.name), args)
}

// repeat answers a request whose idempotency key has the entry stored in repliesMap.
func (r *request) repeat(tx *ringcore.Tx, place replyPlace, stored []byte) ([]byte, error) {
	marks, _ := tx.Map(place.requests).Get(place.entry)
	if len(stored) >= hashSize && r.repeatsUnderAnyName(idempotency.Hash(stored), marks) {
		return stored[hashSize:], nil
	}
	return nil, &wire.KeyReusedError{Key: string(r.header.Once)}
}

// repeats reports whether r is the request that has left sum in repliesMap and marks in requestsMap. The same bytes are,
// even if this release cannot read them.
func (r *request) repeats(sum idempotency.Hash, marks []byte) bool {
	sent := r.hash(r.args)
	if sent == sum || bytes.HasPrefix(marks, sent[:]) {
		return true
	}
	if r.unknown != "" {
		return false // decoding would lose the difference
	}
	value, err := r.decodeLeniently()
	if err != nil {
		return false
	}
	if len(marks) == 2*hashSize {
		return idempotency.Matches(idempotency.Hash(marks[hashSize:]), r.name, value)
	}
	return r.wasEncodedAs(value, sum)
}

// decodeLeniently decodes the arguments without the checks of an HTTP call, which the first request may not have had.
func (r *request) decodeLeniently() (reflect.Value, error) {
	switch {
	case !r.byHTTP():
		return r.takes.decode(r.takes.codec, r.args)
	case jsoncodec.NoArguments(r.takes.of, r.args):
		return jsoncodec.DecodeStrictly(r.takes.of, r.args)
	}
	return r.takes.decode(JSON{}, r.args)
}

// wasEncodedAs reports whether sum is the hash of the arguments as this release encodes them, or as one with fewer fields
// did.
func (f *Method) wasEncodedAs(value reflect.Value, sum idempotency.Hash) bool {
	args, err := f.takes.codec.Marshal(value.Interface())
	if err != nil {
		return false
	}
	if f.hash(args) == sum {
		return true
	}
	if !f.takes.isJSON {
		return false
	}
	left := searchBytes
	for earlier := range f.takes.shape.Earlier(args) {
		if f.hash(earlier) == sum {
			return true
		}
		left -= len(args)
		if left < 0 {
			break
		}
	}
	return false
}
