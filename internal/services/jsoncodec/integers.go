package jsoncodec

import (
	"encoding/json"
	"strconv"
)

// Integers are common as arguments, replies and states. Setting up encoding/json costs several times as much as
// converting one, so they bypass it.

// Unmarshal is json.Unmarshal.
func Unmarshal(data []byte, v any) error {
	switch v := v.(type) {
	case *int:
		return unmarshalInteger(data, v)
	case *int64:
		return unmarshalInteger(data, v)
	}
	return json.Unmarshal(data, v)
}

// unmarshalInteger reads the form that Marshal writes. It leaves all else, and every error, to encoding/json.
func unmarshalInteger[T int | int64](data []byte, v *T) error {
	var written [len("-9223372036854775808")]byte
	if v == nil || len(data) > len(written) {
		return json.Unmarshal(data, v)
	}
	parsed, err := strconv.ParseInt(string(data), 10, 64)
	n := T(parsed)
	if err != nil || string(strconv.AppendInt(written[:0], int64(n), 10)) != string(data) {
		return json.Unmarshal(data, v)
	}
	*v = n
	return nil
}

// marshalInteger returns v as JSON; nil if v is of another type.
func marshalInteger(v any) []byte {
	switch v := v.(type) {
	case int:
		return strconv.AppendInt(nil, int64(v), 10)
	case int64:
		return strconv.AppendInt(nil, v, 10)
	}
	return nil
}
