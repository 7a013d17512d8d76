package slot

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Warn implements bridge.Host.
func (t *txn) Warn(w bridge.Warning) {
	t.v.env.Warnings.Raise(t.v.Service.Name, t.handle.Call().Key, vnodes.Warning(w))
}

// What a call may have done with the key of another partition.
const (
	strayWrite = "written"
	strayRead  = "looked for"
)

const strayAdvice = " outside its key's partition, so calls to that key see a different record. " +
	"To reach another key, Send it a message; for records under keys of your own, implement Placer"

// warnIfStray warns if the call uses a record whose key belongs to another partition. It cannot be refused: a service
// may keep records under keys of its own. A Placer or a Splitter has said that it does.
func (t *txn) warnIfStray(key []byte, use string) {
	c := t.handle.Call()
	if t.v.Service.Places || len(c.Key) == 0 || bytes.Equal(key, c.Key) {
		return
	}
	r := t.v.env.Rings.Ring()
	if r.Locate(c.Bucket, key) == c.Partition || c.Bucket != "" && r.Locate("", key) == c.Partition {
		return
	}
	t.Warn(bridge.Warning{Kind: "stray_record", Subject: use, Record: key, Text: use + strayAdvice})
}

// warnIfLacking warns if a deferred call has failed for want of its method. It waits for an upgrade then, and counts
// neither as overdue nor as undelivered.
func (t *txn) warnIfLacking(c *calls.Call, failed error) {
	if !calls.Lacks(failed) {
		return
	}
	why := env.AsError(failed).Message
	text := fmt.Sprintf("a %v had to wait for its method: %s. ringcore service pending %s lists the calls that still wait", c.Kind, why, t.v.Service.Name)
	t.Warn(bridge.Warning{Kind: "method_missing", Subject: why, Text: text})
}

// scanning is the txn of a coverage call. It knows at which record the user's code has stopped or panicked.
type scanning struct {
	visible
	ctx context.Context
	at  []byte // empty if at none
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
