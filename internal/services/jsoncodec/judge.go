package jsoncodec

import (
	"bytes"
	"encoding"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/gobtypes"
)

// Doubt is a part of a type that its codec cannot hold.
type Doubt struct {
	Subject string // such as main.Account.cents
	Why     string // completes a sentence about the subject, and says what to do
}

const (
	whyUnexported = "is not exported, so it is not encoded: export it, or tag it `json:\"-\"` if it need not be kept"
	whyHidden     = "has the same name in JSON as another field, so it is not encoded: give it a name of its own in a tag"
	whyFormat     = "has the option format in its tag, which Go 1.26 ignores and Go 1.27 refuses: remove it"
)

// judgment is what can be told from a type alone about encoding its values. It is zero for an ordinary type.
type judgment struct {
	doubts  []Doubt
	lossy   bool // a value may read back as another
	dynamic bool // it has an interface, which reads numbers as float64
}

func (j *judgment) doubt(subject, why string) {
	j.doubts = append(j.doubts, Doubt{subject, why})
	j.lossy = true
}

// Doubts returns the parts of the type that c cannot hold. Of an author's codecs it knows only gob.
func (s *Shape) Doubts(c Codec) []Doubt {
	if isJSON(c) {
		return s.asJSON.doubts
	}
	if len(s.asOther.doubts) > 0 && gobtypes.Is(s.Zero(c)) {
		return s.asOther.doubts
	}
	return nil
}

// Zero returns the type's zero value in an author's codec; nil if that cannot write it.
func (s *Shape) Zero(c Codec) []byte {
	defer func() { _ = recover() }() // a codec need not expect a zero value
	sample := reflect.Zero(s.typ)
	if s.typ.Kind() == reflect.Pointer {
		sample = reflect.New(s.typ.Elem())
	}
	data, err := c.Marshal(sample.Interface())
	if err != nil {
		return nil
	}
	return data
}

// judgeJSON judges a type for this package's JSON.
func judgeJSON(root reflect.Type) (j judgment) {
	j.checkKind(root.String(), root)
	eachType(root, func(t reflect.Type) bool {
		pointer := reflect.PointerTo(t)
		switch from := lender(t); {
		case isLock(t):
			return false
		case from != nil:
			j.doubt(t.String(), fmt.Sprintf("has the marshaler of the embedded %v, which leaves out its other fields: give the embedded field a name", from))
			return false
		case marshals(pointer), unmarshals(pointer):
			j.lossy = j.lossy || marshals(pointer) != unmarshals(pointer) || t == bigFloat || t == reflect.TypeFor[netip.Prefix]()
			return false
		}
		switch t.Kind() {
		case reflect.Interface:
			j.dynamic = true
			j.lossy = true
		case reflect.Pointer: // one that points to nil is written as null
			j.lossy = j.lossy || nillable(t.Elem())
		case reflect.Map: // two keys may have the same text
			j.lossy = j.lossy || marshals(reflect.PointerTo(t.Key())) || !document.Scalar(t.Key())
		case reflect.Struct:
			j.checkStruct(t)
		}
		return true
	})
	return j
}

func (j *judgment) checkStruct(t reflect.Type) {
	j.checkTags(t)
	for _, f := range document.Dropped(t) {
		declared := t.FieldByIndex(f.Index)
		switch {
		case !holdsData(declared), inLock(t, f.Index), isProtobuf(t):
		case declared.IsExported():
			j.doubt(nameOf(t, declared), whyHidden)
		default:
			j.doubt(nameOf(t, declared), whyUnexported)
		}
	}
	for _, f := range document.Fields(t) {
		name := nameOf(t, t.FieldByIndex(f.Index))
		j.checkKind(name, f.Type)
		j.lossy = j.lossy || f.Indirect && f.Omitted // a struct that writes nothing reads back as a nil pointer
		if f.BadName != "" {
			why := fmt.Sprintf("has the name %q in its tag, which encoding/json ignores, so it is called %q: write that in the tag", f.BadName, f.Name)
			j.doubts = append(j.doubts, Doubt{name, why})
		} else if f.Alias != "" {
			why := fmt.Sprintf("has the name %q in its tag, which encoding/json ignores in Go 1.26, so that replies call it %q there: "+
				"use a name of letters and digits, with an Upgrade for stored values", f.Name, f.Alias)
			j.doubts = append(j.doubts, Doubt{name, why})
		}
		for i := range f.Index {
			if outer := t.FieldByIndex(f.Index[:i+1]); !outer.IsExported() && outer.Type.Kind() == reflect.Pointer {
				j.doubt(nameOf(t, outer), "is an embedded pointer to a type that is not exported, which cannot be decoded: embed the struct itself")
			}
		}
	}
}

// checkTags doubts the options of tags with which Go 1.27 could not read what Go 1.26 has stored.
func (j *judgment) checkTags(t reflect.Type) {
	for _, f := range document.UnusualTags(t) {
		j.lossy = true // only encoding/json knows all that the tag does
		for _, option := range document.TagOf(f).Others {
			if strings.HasPrefix(option, "format:") {
				j.doubts = append(j.doubts, Doubt{nameOf(t, f), whyFormat})
			}
		}
	}
}

// checkKind doubts a value that is or has what JSON cannot express. The structs in it are judged on their own.
func (j *judgment) checkKind(subject string, root reflect.Type) {
	eachType(root, func(t reflect.Type) bool {
		if marshals(reflect.PointerTo(t)) {
			return false
		}
		switch t.Kind() {
		case reflect.Interface:
			if t.NumMethod() > 0 {
				j.doubt(subject, fmt.Sprintf("has the interface type %v, which cannot be decoded: use a concrete type, such as *typed.Problem for an error", t))
			}
		case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
			j.doubt(subject, fmt.Sprintf("has the type %v, which JSON cannot express: use another, or tag the field `json:\"-\"`", t))
		}
		return t.Kind() != reflect.Struct
	})
}

// judgeOther judges a type for an author's codec. The doubts hold if that is gob.
func judgeOther(root reflect.Type) (j judgment) {
	j.checkOther(root, make(map[reflect.Type]bool))
	return j
}

// checkOther goes through the fields as Go declares them, since JSON's names mean nothing to another codec.
func (j *judgment) checkOther(t reflect.Type, seen map[reflect.Type]bool) {
	if seen[t] || traitsOf(t).decodes[gobFormat] {
		return
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Interface:
		j.lossy = true
	case reflect.Map:
		j.checkOther(t.Key(), seen)
		j.checkOther(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		j.checkOther(t.Elem(), seen)
	case reflect.Struct:
		j.lossy = j.lossy || decodesBinary(t) // by a promoted method
		for f := range t.Fields() {
			switch {
			case !holdsData(f):
			case !f.IsExported():
				j.doubt(nameOf(t, f), whyUnexported)
			case f.Type.Kind() == reflect.Pointer && document.Scalar(f.Type.Elem()):
				j.doubt(nameOf(t, f), "is a pointer, which gob reads back as nil if it points to zero: use a value, and a bool that says whether it is set")
			default:
				j.checkOther(f.Type, seen)
			}
		}
	}
}

func nameOf(t reflect.Type, f reflect.StructField) string {
	if t.Name() == "" {
		return f.Name
	}
	return t.String() + "." + f.Name
}

func nillable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface, reflect.Map, reflect.Pointer, reflect.Slice:
		return true
	}
	return false
}

// holdsData reports whether the author may expect a field to be kept. The tag "-" of any codec says otherwise.
func holdsData(f reflect.StructField) bool {
	t := f.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case f.Name == "_", f.Type.Size() == 0, hasSkipTag(f), !f.IsExported() && isHandle(t):
		return false
	case isLock(t):
		return false
	}
	return t.Kind() != reflect.Func && t.Kind() != reflect.Chan
}

// isLock reports whether t is, or points to, a type of package sync that holds no data.
func isLock(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.PkgPath() == "sync" && t != reflect.TypeFor[sync.Map]()
}

// inLock reports whether the field of t with that index belongs to an embedded lock.
func inLock(t reflect.Type, index []int) bool {
	for i := range index {
		if isLock(t.FieldByIndex(index[:i+1]).Type) {
			return true
		}
	}
	return false
}

func hasSkipTag(f reflect.StructField) bool { return strings.Contains(string(f.Tag), `:"-"`) }

// isHandle reports whether t is a well-known type that only has a meaning in the running process.
func isHandle(t reflect.Type) bool {
	switch t.PkgPath() + "." + t.Name() {
	case "context.Context", "log.Logger", "log/slog.Logger", "github.com/ringcore/ringcore/vnodes.Tx":
		return true
	}
	return false
}

// decodesBinary reports whether t has a decoder of its own for another format than JSON.
func decodesBinary(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[gob.GobDecoder]()) || pointer.Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]()) || isProtobuf(t)
}

// isProtobuf reports whether t is a generated message, whose unexported fields are caches.
func isProtobuf(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[interface{ ProtoMessage() }]())
}

// lender returns the embedded type whose marshaler writes all of t, although t has other fields; nil if there is none.
// Reflection does not tell a promoted method from t's own, so this compares what the two write.
func lender(t reflect.Type) reflect.Type {
	if t.Kind() != reflect.Struct || !marshals(reflect.PointerTo(t)) {
		return nil
	}
	defer func() { _ = recover() }() // a marshaler need not expect a zero value
	var from reflect.Type
	others := false
	for f := range t.Fields() {
		if f.Anonymous && writesAlone(t, f) {
			from = f.Type
		} else if holdsData(f) {
			others = true
		}
	}
	if !others {
		return nil
	}
	return from
}

// writesAlone reports whether a zero t is written as its embedded field f is.
func writesAlone(t reflect.Type, f reflect.StructField) bool {
	sample := reflect.New(t)
	inner := f.Type
	if inner.Kind() == reflect.Pointer {
		inner = inner.Elem()
		sample.Elem().FieldByIndex(f.Index).Set(reflect.New(inner))
	}
	if !marshals(reflect.PointerTo(inner)) {
		return false
	}
	text, err := json.Marshal(sample.Interface())
	return err == nil && bytes.Equal(text, document.Zero(inner))
}
