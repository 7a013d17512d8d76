// Package jsoncall is how a typed method gets the JSON of an HTTP caller:
//
//	"\x02\x00j" | uvarint len, method's name | rest: the JSON as it was sent, possibly nothing
//
// The vnode reads it strictly into its own release's type, whatever the method's codec. So an argument that the vnode
// does not know is refused, also if the node that was asked knows it. The first bytes read as a method name that no
// author can have. The package does no I/O.
package jsoncall

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
)

const (
	// Capability says that all members read such calls.
	Capability = "json-calls"
	// Marker precedes the method's name.
	Marker = "\x02\x00j"
)

// Unwrap returns body without the Marker, and whether it had one.
func Unwrap(body []byte) ([]byte, bool) { return bytes.CutPrefix(body, []byte(Marker)) }

// Decode reads valid JSON strictly into a value of t. No text is the zero value, and so is null for a method without
// arguments. The result is addressable.
func Decode(t reflect.Type, text []byte) (reflect.Value, error) {
	args := reflect.New(t)
	if Nothing(t, text) {
		return args.Elem(), nil
	}
	return args.Elem(), document.ShapeOf(t).Exact(text, args.Interface())
}

// Nothing reports whether text stands for no arguments.
func Nothing(t reflect.Type, text []byte) bool {
	text = bytes.TrimSpace(text)
	return len(text) == 0 || string(text) == "null" && t.Kind() == reflect.Struct && t.NumField() == 0
}

// Refusal is a vnode's answer to arguments that it cannot read.
func Refusal(method string, cause error) error {
	if errors.Is(cause, document.ErrNoField) {
		cause = fmt.Errorf("%w in the release of the node that runs the method: if the field is new, send it once all nodes are upgraded", cause)
	}
	return wire.Errorf(wire.BadRequest, "the arguments of %s: %v", method, cause)
}
