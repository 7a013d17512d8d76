package jsoncodec

import (
	"bytes"
	"slices"
)

// Envelope is a Codec for callers that send a method's arguments as the member "value" of a JSON object. It has the
// object's other members, as JSON text with a comma after each.
//
// Its own methods are plain JSON. Package typed checks the arguments as those of any JSON method, and encloses them afterwards.
// So an envelope accepts exactly the values that the method without it accepts, and reads replies as that does.
type Envelope string

// Marshal is the function of that name.
func (Envelope) Marshal(v any) ([]byte, error) { return Marshal(v) }

// Unmarshal is the function of that name.
func (Envelope) Unmarshal(data []byte, v any) error { return Unmarshal(data, v) }

// Enclose returns the object. The empty Envelope returns value itself.
func (e Envelope) Enclose(value []byte) []byte {
	if e == "" {
		return value
	}
	return slices.Concat(e.head(), value, []byte("}"))
}

// Open undoes Enclose. It reports false if another envelope has made the object.
func (e Envelope) Open(object []byte) (value []byte, ok bool) {
	if e == "" {
		return object, true
	}
	value, ok = bytes.CutPrefix(object, e.head())
	return bytes.TrimSuffix(value, []byte("}")), ok
}

func (e Envelope) head() []byte { return []byte("{" + e + `"value":`) }
