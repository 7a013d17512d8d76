package slot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// coverTx is the txn of a coverage call. It reads the store's durable records, without the log, and has no bridge.Writer.
// A fallback is asked only for what it holds, so a missing key is no error.
type coverTx struct {
	txn
	ctx       context.Context // ends when the caller has gone
	freshness Freshness
}

// user returns the Tx to pass to the user's vnode.
func (t *coverTx) user() *vnodes.Tx { return t.begin(t, "", nil) }

// calls returns the partition's deferred calls, to read.
func (t *coverTx) calls() calls.Store {
	return calls.Store{Tx: t.showAll(new(bridge.Tx[vnodes.Record])), Partitions: t.v.Service.Partitions}
}

func (t *coverTx) Exact() bool { return t.freshness == CaughtUp || t.reader.Exact() }

func (t *coverTx) Record(key []byte) (vnodes.Record, bool, error) { return t.v.Store.Get(key) }

func (t *coverTx) Held(key []byte) (vnodes.Record, bool, error) { return t.Record(key) }

// Peek implements calls.Host.
func (t *coverTx) Peek(key []byte) (vnodes.Record, bool, error) { return t.Record(key) }

// stopEvery is how many records a coverage call reads between checks that its caller
// is still there. A call that emits nothing would not notice otherwise.
const stopEvery = 256

func (t *coverTx) Ascend(from []byte, fn visit) error {
	var stopped error
	seen := 0
	err := t.ascend(from, func(key []byte, r vnodes.Record) bool {
		seen++
		if seen%stopEvery == 0 {
			stopped = t.ctx.Err()
		}
		return stopped == nil && fn(key, r)
	})
	return cmp.Or(stopped, err)
}

// Scan implements maps.Records.
func (t *coverTx) Scan(prefix, from []byte, descending bool, fn visit) error {
	stored := func(from []byte, fn visit) error {
		return t.scanStore(storage.ScanOptions{Descending: descending, PrefixLen: len(prefix)}, from, fn)
	}
	return t.allLogged().Scan(stored, overlay.Range{Prefix: prefix, From: from, Descending: descending}, fn)
}

// ScanPrefix implements calls.Host.
func (t *coverTx) ScanPrefix(prefix, from []byte, fn visit) error {
	return t.Scan(prefix, from, false, fn)
}

// ScanLane implements calls.Host.
func (t *coverTx) ScanLane(l hidden.Lane, from []byte, fn visit) error {
	return t.ScanPrefix(from[:len(l)], from, fn)
}

func (t *coverTx) Map(bucket string, key []byte, name string) (bridge.Map, error) {
	return t.mapToRead(t, hidden.Owner{Bucket: bucket, Key: key}, name)
}

// scanning is the host that the user's Cover sees. It remembers the record at which Cover has stopped or panicked.
type scanning struct {
	*visible
	at []byte // empty if at none
}

func (s *scanning) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return s.visible.Ascend(from, func(key []byte, r vnodes.Record) bool {
		s.at = append(s.at[:0], key...)
		more := fn(key, r)
		if more {
			s.at = s.at[:0]
		}
		return more
	})
}

// where names that record, for the end of an error message.
func (s *scanning) where() string {
	if len(s.at) == 0 {
		return ""
	}
	return fmt.Sprintf(", in the record %.200q", s.at)
}

// explain adds the record's key to a decoding error of the user's Cover. The value has passed its checksum, so it is
// not reported as corrupt: the query would take the replica for failed, and end as if nodes were down.
func (s *scanning) explain(err error) error {
	_, mistyped := errors.AsType[*json.UnmarshalTypeError](err)
	if !mistyped && !errors.Is(err, jsoncodec.ErrUndecodable) {
		return err
	}
	why := env.AsError(err).Message
	s.Warn(bridge.Warning{Kind: jsoncodec.UndecodableKind, Record: s.at, Text: why + jsoncodec.UndecodableAdvice})
	return wire.Errorf(wire.ServiceError, "%s%s", why, s.where())
}
