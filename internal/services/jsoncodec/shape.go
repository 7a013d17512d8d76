package jsoncodec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/gobtypes"
	"github.com/ringcore/ringcore/internal/services/plainjson"
)

// Codec is typed.Codec. In this package nil stands for its own JSON. Another codec's fields are kept if it writes JSON,
// and reported as lost if it writes gobs.
type Codec interface {
	Marshal(v any) ([]byte, error)
	Unmarshal(data []byte, v any) error
}

// Shape is what is known of a type of values. It is safe for concurrent use.
type Shape struct {
	typ      reflect.Type
	structs  bool // encoding/json reads a struct somewhere in it
	arrays   bool // and an array
	custom   bool // it has an unmarshaler from outside the standard library
	opaque   bool // it has such an unmarshaler that may skip members, which the decoder would not report
	computes bool // see MayComputeFields

	asJSON, asOther judgment
	retired         retirements

	suspected atomic.Bool
	own       atomic.Pointer[Codec] // see OwnCodec
}

// shapes maps a reflect.Type to its *Shape.
var shapes sync.Map

// ShapeOf returns the shape of T.
func ShapeOf[T any]() *Shape { return ShapeFor(reflect.TypeFor[T]()) }

// ShapeFor returns the shape of t. Its first call judges the type.
func ShapeFor(t reflect.Type) *Shape {
	s, ok := shapes.Load(t)
	if !ok {
		s, _ = shapes.LoadOrStore(t, newShape(t))
	}
	return s.(*Shape)
}

func newShape(root reflect.Type) *Shape {
	s := &Shape{typ: root, asJSON: judgeJSON(root), asOther: judgeOther(root), retired: retirementsIn(root)}
	eachType(root, func(t reflect.Type) bool {
		if !unmarshals(reflect.PointerTo(t)) {
			s.structs = s.structs || t.Kind() == reflect.Struct
			s.computes = s.computes || marshals(reflect.PointerTo(t))
			s.arrays = s.arrays || t.Kind() == reflect.Array
			return true
		}
		switch t.PkgPath() {
		case "time", "math/big", "encoding/json", "encoding/json/jsontext", "net", "net/netip":
		default:
			s.custom = true
			s.opaque = s.opaque || mayReadObjects(t)
		}
		return false
	})
	return s
}

// MayComputeFields reports whether the type has a marshaler without an unmarshaler, which may write what nothing reads.
func (s *Shape) MayComputeFields() bool { return s.computes }

// mayReadObjects reports whether the unmarshaler of t may be given objects. A type that also has a form as text is
// taken for a string or a number.
func mayReadObjects(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Struct, reflect.Map, reflect.Slice, reflect.Array:
		return !document.ReadsText(reflect.PointerTo(t))
	}
	return false
}

// Unmarshal decodes a stored value into v, a pointer to a zero value of the type. suspect is false if the value is
// known to have no field that the type lacks, and no number that it rounds.
func (s *Shape) Unmarshal(c Codec, data []byte, v any) (suspect bool, err error) {
	if versioned, ok := c.(*Versioned); ok {
		text, err := versioned.current(data, s.typ)
		if err != nil {
			return false, err
		}
		return s.Unmarshal(nil, text, v)
	}
	switch {
	case c != nil || s.opaque:
		err = unmarshal(c, data, v)
		suspect = beginsCompound(data) || c != nil && gobtypes.Is(data)
	case !s.structs:
		err = Unmarshal(data, v)
	default:
		data = withOwnNames(s.typ, data)
		suspect = !s.unmarshalStrictly(data, v)
		if suspect {
			reflect.ValueOf(v).Elem().SetZero()
			err = json.Unmarshal(data, v)
		}
	}
	if err != nil {
		if version, _ := SplitVersion(data); c == nil && version > 1 {
			return false, newer(version, 1)
		}
		return false, err
	}
	suspect = suspect || s.mayRound(data) || s.cuts(data)
	if suspect && !s.suspected.Load() {
		s.suspected.Store(true)
	}
	return suspect, nil
}

// cuts reports whether data has a list that is longer than the array which the type has for it.
func (s *Shape) cuts(data []byte) bool {
	return s.arrays && beginsCompound(data) && document.ShapeOf(s.typ).Survey(data).Cut
}

// Suspected reports whether Unmarshal has ever found a value suspect in this process. Until then no value that the
// program holds has lost a field, and what it replaces need not be looked at.
func (s *Shape) Suspected() bool { return s.suspected.Load() }

func beginsCompound(data []byte) bool {
	data = bytes.TrimLeft(data, space)
	return len(data) > 0 && (data[0] == '{' || data[0] == '[')
}

// strictDecoder fails at a member that has no field. Using one again makes that no slower than json.Unmarshal.
type strictDecoder struct {
	input   bytes.Reader
	decoder *json.Decoder
}

// strictDecoders holds those that have read all their input without an error.
var strictDecoders = sync.Pool{New: func() any {
	d := new(strictDecoder)
	d.decoder = json.NewDecoder(&d.input)
	d.decoder.DisallowUnknownFields()
	return d
}}

// maxPooled is the longest value after which a decoder, with its buffer, is used again.
const maxPooled = 256 << 10

// unmarshalStrictly reports whether data was one value, all of which has gone into v.
func (s *Shape) unmarshalStrictly(data []byte, v any) bool {
	if plainjson.Read(data, v) {
		return true
	}
	data = bytes.TrimRight(data, space)
	d := strictDecoders.Get().(*strictDecoder)
	d.input.Reset(data)
	end := d.decoder.InputOffset() + int64(len(data))
	if err := d.decoder.Decode(v); err != nil || d.decoder.InputOffset() != end {
		return false
	}
	if !s.custom && len(data) <= maxPooled { // a careless unmarshaler keeps a part of the buffer
		d.input.Reset(nil)
		strictDecoders.Put(d)
	}
	return true
}

func unmarshal(c Codec, data []byte, v any) error {
	if c != nil {
		return c.Unmarshal(data, v)
	}
	return Unmarshal(data, v)
}

// known returns data as the program would write it after reading it; nil if it cannot.
func (s *Shape) known(c Codec, data []byte) []byte {
	v := reflect.New(s.typ)
	if err := unmarshal(c, data, v.Interface()); err != nil {
		return nil
	}
	marshal := Marshal
	if c != nil {
		marshal = c.Marshal
	}
	again, err := marshal(v.Elem().Interface())
	if err != nil {
		return nil
	}
	return again
}
