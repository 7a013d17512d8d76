package readset

import (
	"bytes"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// Result is the reply to a query, and what it depends on.
type Result struct {
	Code  wire.Code
	Body  []byte
	Reads Set

	key  []byte
	done func(*Result)
}

// NewResult returns the Replier for a query of key. It calls done when it has the reply.
func NewResult(key []byte, done func(*Result)) *Result { return &Result{key: key, done: done} }

// Reply implements wire.Replier.
func (x *Result) Reply(code wire.Code, _ uint64, body []byte) {
	x.Code = code
	x.Body = body
	if len(x.Reads.Keys) == 0 && !x.Reads.Scans() { // it answers from fields, which any command may change
		x.Reads.AddAll()
	}
	x.Reads.AddKey(x.key)
	x.done(x)
}

type visit = func(key []byte, r vnodes.Record) bool

// Ascend runs a scan, and notes the range from its start to the key at which fn ends it, or to the end of all keys.
func (s *Set) Ascend(scan func(from []byte, fn visit) error, from []byte, fn visit) error {
	var last []byte
	defer func(first []byte) { s.AddRange(first, last) }(bytes.Clone(from)) // also if fn panics
	return scan(from, func(key []byte, r vnodes.Record) bool {
		more := fn(key, r)
		if !more {
			last = bytes.Clone(Shorten(key))
		}
		return more
	})
}
