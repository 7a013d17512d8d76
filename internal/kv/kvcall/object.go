package kvcall

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// ErrNotFound says that a key has no value.
var ErrNotFound error = &wire.Error{Code: wire.NotFound, Message: "the key has no value"}

// Object is the result of reading a key; see kv.Object.
type Object struct {
	Value    []byte
	Expires  time.Time
	Context  codec.Context
	Siblings []Sibling
	Fields   map[string][]byte
}

// Sibling is one of several values of a key.
type Sibling struct {
	Value   []byte
	Expires time.Time // zero for never
}

// ParseObject decodes the reply to a read or a take, unless that has failed with err.
func ParseObject(reply []byte, err error) (Object, error) {
	if err != nil {
		return Object{}, err
	}
	r, err := codec.ParseResult(reply)
	if err != nil {
		return Object{}, err
	}
	return ObjectOf(&r)
}

// ObjectOf returns r as an Object, or ErrNotFound.
func ObjectOf(r *codec.Result) (Object, error) {
	e, exists := r.Newest()
	if !exists {
		return Object{}, ErrNotFound
	}
	obj := Object{Value: e.Display(), Fields: e.Fields(), Expires: codec.ExpiryTime(e.Expires), Context: r.Context()}
	if r.State == codec.Live {
		return obj, nil
	}
	if values := r.Values(); len(values) > 1 {
		for _, v := range values {
			obj.Siblings = append(obj.Siblings, Sibling{Value: v.Display(), Expires: codec.ExpiryTime(v.Expires)})
		}
	}
	return obj, nil
}
