package jsoncodec

import (
	"bytes"
	"math/big"
	"reflect"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// trust says which differences the author's own marshaler, unmarshaler or codec may mean.
type trust uint8

const (
	trustNothing trust = iota // no such code has seen the value
	trustChanges              // such as a default or a rounded time, but not that a value vanishes
	trustAll                  // such as a sorted list, or a number that is rounded to zero
)

// trustOf returns the trust that a type gets for having a marshaler or an unmarshaler, but not both.
func trustOf(t reflect.Type) trust {
	pointer := reflect.PointerTo(t)
	switch {
	case marshals(pointer) == unmarshals(pointer), t.Kind() == reflect.String: // it may be a redacted secret
		return trustNothing
	case t.Kind() == reflect.Struct, unmarshals(pointer):
		return trustChanges
	}
	return trustAll
}

// showsParts reports whether t has a marshaler and an unmarshaler, and its Go value may still tell what those lose.
func showsParts(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	if !marshals(pointer) || !unmarshals(pointer) {
		return false
	}
	return document.Scalar(t) || mayReadObjects(t) && t.Kind() != reflect.Slice
}

// comparePaired looks into a type for which showsParts holds. A forgotten field cannot be told from one that is left
// out on purpose, so the worst harm is Altered. The fields of what is written as a number or a text say nothing.
func (c *comparer) comparePaired(t *traits, written, read reflect.Value) {
	if c.worst.Harm != Intact {
		return
	}
	if c.followed == nil {
		c.followed = make(map[address]bool)
		defer func() { c.followed = nil }()
	}
	c.compareParts(t, written, read)
	if c.worst.Harm != Intact && (document.Scalar(written.Type()) || writesObject(written)) {
		c.worst.Harm = Altered
	} else {
		c.worst = Loss{}
	}
}

// address identifies what a pointer refers to.
type address struct {
	typ reflect.Type
	at  uintptr
}

// follow notes a pointer, and reports whether it is new. A type's own marshalers may restore a cycle.
func (c *comparer) follow(pointer reflect.Value) bool {
	if c.followed == nil {
		return true
	}
	target := address{pointer.Type(), pointer.Pointer()}
	isNew := !c.followed[target]
	c.followed[target] = true
	return isNew
}

func writesObject(v reflect.Value) bool {
	if !v.CanInterface() {
		return false
	}
	text, _ := Marshal(v.Interface())
	return bytes.HasPrefix(text, []byte("{"))
}

var bigFloat = reflect.TypeFor[big.Float]()

// compareFloats looks at two big.Floats, whose text does not have their precision.
func (c *comparer) compareFloats(written, read reflect.Value) {
	if !written.CanInterface() {
		return
	}
	before, _ := Marshal(written.Interface())
	after, _ := Marshal(read.Interface())
	if !bytes.Equal(before, after) {
		c.note(Altered, "is a big.Float, which is read back with a precision of 64 bits: use a big.Rat or a string")
	}
}
